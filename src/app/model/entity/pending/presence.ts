/** The set of present callers is stored in the entity's log, and changes with each commit of `onConnect` or `onDisconnect`. */

import { expectOptions } from '../../../../common/base/arguments.js'
import { durationMs } from '../../../../common/base/duration.js'
import type { CommitCause } from '../log/commit.js'
import type { PresenceOptions } from '../types.js'

type PresenceHandler = (ctx: unknown, caller: string) => unknown

/** The internal form of `PresenceOptions`. */
export interface PresenceDefinition {
  readonly onConnect: PresenceHandler | undefined
  readonly onDisconnect: PresenceHandler | undefined
  readonly graceMs: number
}

/** A transition that adds a caller to the set of present callers, or removes one. */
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

/** Returns a new set of the callers who are present after a commit with this cause, unless it deletes the entity. */
export function presentAfter(before: ReadonlySet<string>, cause: CommitCause): Set<string> {
  const present = new Set(cause.kind === 'presenceCleared' ? [] : before)
  if (cause.kind === 'connect') present.add(cause.caller)
  if (cause.kind === 'disconnect') present.delete(cause.caller)
  return present
}

/** Returns whether `presentAfter` would find anyone, without copying the set. */
export function isAnyonePresentAfter(before: ReadonlySet<string>, { kind }: CommitCause): boolean {
  if (kind === 'presenceCleared') return false
  if (kind === 'connect') return true
  return before.size > (kind === 'disconnect' ? 1 : 0)
}
