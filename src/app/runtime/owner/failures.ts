import type { HoldfastError } from '../../../common/base/errors.js'
import type { PendingWork } from '../../model/entity/pending/pending-work.js'
import type { PresenceChange } from '../../model/entity/pending/presence.js'
import {
  type EntityFailure,
  type FailureKind,
  isWarning,
  keys,
  type PendingMessage,
  parseIdIndexKey,
  type WarningKind,
} from '../../model/entity/rows.js'
import { WARNED_ENTITIES_MAX } from '../../model/entity/state/usage.js'
import { encode } from '../../model/entity/values/values.js'
import { describeFailure, failureLines } from '../../model/workflow/errors/failure.js'
import type { ShardServices } from './services.js'

/** A younger message is probably just waiting for its receiver to start or move. */
const BLOCKED_AFTER_MS = 10_000
/** Failures beyond these limits are only logged, until earlier ones have ended. */
const FAILING_ENTITIES_MAX = 1_000
const FAILURES_PER_ENTITY_MAX = 5
const TEXT_LENGTH_MAX = 1_500

/**
 * Stores why the entities of a shard cannot make progress. A timer or another background handler that fails commits
 * nothing, so the log does not show the failure. The shard record counts the failing entities, so that a reader finds
 * them without visiting the others. The warnings of `StateWarnings` are stored in the same way.
 *
 * The rows are only for operators. No decision of a host depends on them.
 *
 * Heartbeats would need no cleanup, but every caller of an app may read them, and they end with their host. The rows
 * cost a new owner one scan, and a load of the failing entities.
 */
export class FailureIndex {
  readonly #shard: ShardServices
  readonly #failures = new Map<string, readonly EntityFailure[]>()

  constructor(shard: ShardServices) {
    this.#shard = shard
  }

  /**
   * Takes over the rows that earlier owners have written. It calls `recheck` with the id of each failing entity. That
   * must make the entity call `onProgress`, which removes the failures that have ended meanwhile. An entity that only
   * has warnings need not be loaded for that.
   */
  load(recheck: (id: string, options: { needsLoad: boolean }) => void): void {
    const shard = this.#shard
    if (shard.fence.summary.lastCommitAt === 0) return
    const read = async () => {
      const rows = new Map<string, readonly EntityFailure[]>()
      const prefix = keys.index(shard.key, 'failures')
      for await (const { key, value } of shard.host.ports.db.scan<EntityFailure[]>({ prefix }))
        rows.set(parseIdIndexKey(key).id, value)
      return rows
    }
    const done = (rows: Map<string, readonly EntityFailure[]>) => {
      for (const [id, failures] of rows) if (!this.#failures.has(id)) this.#failures.set(id, failures)
      if (this.#failures.size === 0 && shard.fence.summary.failures === undefined) return
      this.#updateCounts()
      // An empty batch writes the shard's record, which has the counts.
      shard.commits.add([])
      // Whether onConnect or onDisconnect is due depends on the open sockets, which only the earlier owner knew. If such
      // a handler is still due and still fails, it is reported again.
      for (const [id, failures] of rows) this.#remove(id, (each) => each.kind === 'presence' && failures.includes(each))
      for (const [id, failures] of rows) recheck(id, { needsLoad: failures.some(({ kind }) => !isWarning(kind)) })
    }
    shard.read(read, { done, failed: shard.end })
  }

  onTimerFailed(id: string, name: string, dueMs: number, error: HoldfastError): void {
    this.#report(id, { kind: 'timer', subject: name, since: dueMs, ...textsOf(error) })
  }

  onPresenceFailed(id: string, { handler, caller }: PresenceChange, error: HoldfastError): void {
    const known = this.#failures.get(id)?.find(({ kind, subject }) => kind === 'presence' && subject === caller)
    const texts = textsOf(error)
    const since = known?.since ?? this.#shard.nowMs()
    this.#report(id, { kind: 'presence', subject: caller, since, ...texts, error: `${handler}: ${texts.error}` })
  }

  /** Called when a presence handler that has failed succeeds, or no longer has to run. */
  onPresenceResolved(id: string, caller: string): void {
    this.#remove(id, ({ kind, subject }) => kind === 'presence' && subject === caller)
  }

  onTickFailed(id: string, error: HoldfastError): void {
    const since = this.#failures.get(id)?.find(({ kind }) => kind === 'tick')?.since ?? this.#shard.nowMs()
    this.#report(id, { kind: 'tick', subject: '', since, ...textsOf(error) })
  }

  onTicked(id: string): void {
    if (this.#failures.has(id)) this.#remove(id, ({ kind }) => kind === 'tick')
  }

  onUndelivered(id: string, { id: messageId, type, to, issuedAt }: PendingMessage, reason: string): void {
    if (this.#shard.nowMs() - issuedAt < BLOCKED_AFTER_MS) return
    this.#report(id, { kind: 'outbox', subject: `${type}/${to}`, messageId, since: issuedAt, error: clip(reason) })
  }

  onLoadFailed(id: string, error: HoldfastError): void {
    const since = this.#failures.get(id)?.find(({ kind }) => kind === 'load')?.since ?? this.#shard.nowMs()
    const failure: EntityFailure = { kind: 'load', subject: '', since, ...textsOf(error), error: clip(error.message) }
    this.#report(id, failure)
  }

  warningOf(id: string, kind: WarningKind, part: string): EntityFailure | undefined {
    return this.#failures.get(id)?.find((each) => each.kind === kind && each.subject === part)
  }

  /** Stores a warning about a part of an entity, or removes it if `text` is null. */
  setWarning(id: string, kind: WarningKind, part: string, text: string | null): void {
    const known = this.warningOf(id, kind, part)
    if (text === null) {
      if (known !== undefined) this.#remove(id, (each) => each === known)
      return
    }
    if (!this.#failures.has(id) && (this.#shard.fence.summary.failures?.[kind] ?? 0) >= WARNED_ENTITIES_MAX) return
    this.#report(id, { kind, subject: part, since: known?.since ?? this.#shard.nowMs(), error: clip(text) })
  }

  /**
   * Removes the failures of timers, messages and ticks that are no longer `pending`. Null removes all of an entity's
   * failures, because it has been erased, or has been suspended and so is listed in another index.
   */
  onProgress(id: string, pending: PendingWork | null): void {
    const failures = this.#failures.get(id)
    if (failures === undefined) return
    const remaining = failures.filter((failure) => pending !== null && isPending(failure, pending))
    if (remaining.length < failures.length) this.#write(id, remaining)
  }

  #remove(id: string, matches: (failure: EntityFailure) => boolean): void {
    const failures = this.#failures.get(id) ?? []
    const remaining = failures.filter((failure) => !matches(failure))
    if (remaining.length < failures.length) this.#write(id, remaining)
  }

  /** A retry that fails in the same way writes nothing. */
  #report(id: string, failure: EntityFailure): void {
    const failures = this.#failures.get(id) ?? []
    const at = failures.findIndex(({ kind, subject }) => kind === failure.kind && subject === failure.subject)
    const known = failures[at]
    if (known?.error === failure.error && known.since === failure.since) return
    if (known !== undefined) return this.#write(id, failures.with(at, failure))
    if (failures.length === 0 && this.#failures.size >= FAILING_ENTITIES_MAX) return
    if (failures.filter(({ kind }) => kind === failure.kind).length < FAILURES_PER_ENTITY_MAX)
      this.#write(id, [...failures, failure])
  }

  #write(id: string, failures: readonly EntityFailure[]): void {
    const shard = this.#shard
    if (shard.phase !== 'owned') return
    if (failures.length === 0) this.#failures.delete(id)
    else this.#failures.set(id, failures)
    this.#updateCounts()
    const value = failures.length === 0 ? null : encode(failures)
    shard.commits.add([{ key: keys.index(shard.key, 'failures', id), value, dedupKey: `failures ${id}` }])
  }

  #updateCounts(): void {
    const counts: Partial<Record<FailureKind, number>> = {}
    for (const failures of this.#failures.values()) {
      for (const kind of new Set(failures.map(({ kind }) => kind))) counts[kind] = (counts[kind] ?? 0) + 1
    }
    this.#shard.fence.summary.failures = this.#failures.size === 0 ? undefined : counts
  }
}

/**
 * Returns whether the work that has failed still has to be done. For a failed load it is false, because the entity has
 * evidently been loaded since.
 */
function isPending(
  { kind, subject, since, messageId }: EntityFailure,
  { timers, messages, present }: PendingWork,
): boolean {
  // The tick of a game loop runs only while callers are present.
  if (kind === 'tick') return present.size > 0
  if (kind === 'presence' || isWarning(kind)) return true
  if (kind === 'timer') return timers.dueMsOf(subject) === since
  return kind === 'outbox' && messages.has(messageId!)
}

/** Describes what the user's code has thrown, without the library's wrapper around it. */
function textsOf(error: HoldfastError): Pick<EntityFailure, 'error' | 'stack'> {
  if (error.cause === undefined) return { error: clip(error.message) }
  const [first = '', ...frames] = failureLines(describeFailure(error.cause))
  return { error: clip(first), ...(frames.length > 0 && { stack: clip(frames.join('\n')) }) }
}

function clip(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).toWellFormed()
}
