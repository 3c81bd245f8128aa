import { expectOptions } from '../../../common/base/arguments.js'
import { durationMs } from '../../../common/base/duration.js'
import type { PresenceOptions } from './types.js'

type PresenceHandler = (ctx: unknown, caller: string) => unknown

/** The fields of a commit that change who is present. */
interface PresenceFields {
  readonly connected?: string
  readonly disconnected?: string
  readonly presenceCleared?: true
}

/** The internal form of `PresenceOptions`. */
export interface PresenceDefinition {
  readonly onConnect: PresenceHandler | undefined
  readonly onDisconnect: PresenceHandler | undefined
  readonly graceMs: number
}

/** A step that adds a caller to the set of present callers, or removes one. */
export interface PresenceChange {
  readonly handler: 'onConnect' | 'onDisconnect'
  readonly caller: string
}

/** Validates the option `presence` of an entity type, and applies its defaults. */
export function presenceDefinition(options: PresenceOptions<unknown, unknown>): PresenceDefinition {
  expectOptions(options, {
    onConnect: 'a function or undefined',
    onDisconnect: 'a function or undefined',
    grace: 'a duration or undefined',
  })
  return {
    onConnect: options.onConnect?.bind(options) as PresenceHandler | undefined,
    onDisconnect: options.onDisconnect?.bind(options) as PresenceHandler | undefined,
    graceMs: durationMs('presence.grace', options.grace ?? '3s', { minMs: 1_000 }),
  }
}

/** Returns a new set of the callers who are present once `commit` is applied, unless it deletes the entity. */
export function presentAfter(before: ReadonlySet<string>, commit: PresenceFields): Set<string> {
  const present = new Set(commit.presenceCleared ? [] : before)
  if (commit.connected !== undefined) present.add(commit.connected)
  if (commit.disconnected !== undefined) present.delete(commit.disconnected)
  return present
}

/** Returns whether anyone is present once `commit` is applied, unless it deletes the entity. */
export function isAnyonePresentAfter(before: ReadonlySet<string>, commit: PresenceFields): boolean {
  if (commit.presenceCleared) return false
  return commit.connected !== undefined || before.size > (commit.disconnected === undefined ? 0 : 1)
}
