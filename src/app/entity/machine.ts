import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { assert } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type EntityDefinition, handlerOf, type Listing } from './definition.js'
import type { AppLimits } from './limits.js'
import { messageOf, type Outcome, RejectedError, rejectionOutcome } from './outcome.js'
import { PendingWork } from './pending-work.js'
import {
  type Commit,
  type EntityKey,
  keys,
  NO_VALUE,
  entityName,
  type PendingMessage,
  type RowWrite,
  type Snapshot,
} from './rows.js'
import type { ListingChange } from './shard-summary.js'
import { HandlerContext } from './context.js'
import { decode, decodeArguments, encode, encodeChecked, encodeStrictly, expectSynchronous } from './values.js'

const NO_REPLY = encode({}).slice()

export interface Call {
  readonly id: string
  /** Any time that is the same for all copies of the call. Its commit gets no earlier one, so a search can end there. */
  readonly issuedAt: number
  readonly name: string
  readonly caller: string | null
  /** An encoded array. */
  readonly args: Uint8Array
  /** The caller has drawn the entity's id for this call, so nothing else can have created it. */
  readonly createsEntity?: true
}

/** The end of a log: the last snapshot, and the commits after it, oldest first. */
export interface LogTail {
  readonly snapshot: Snapshot
  readonly commits: readonly Commit[]
  /** Number and time of the last commit. */
  readonly revision: number
  readonly timeMs: number
  readonly snapshotBytes: number
  readonly commitBytes: number
}

/** Commit `n`, and the rows that have to be written with it, atomically. */
export interface Step {
  readonly revision: number
  readonly commit: Commit
  readonly rows: RowWrite[]
  readonly hasSnapshot: boolean
  readonly listingChange: ListingChange | null
}

export interface CallStep {
  readonly step: Step
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
  /** Why the call failed; null if it has a reply or was refused. */
  readonly failure: HoldfastError | null
}

/** An entity in memory: takes calls and times, and returns rows. Whoever drives it writes them, in order. */
export class EntityMachine {
  readonly definition: EntityDefinition
  readonly key: EntityKey
  readonly limits: AppLimits
  pending: PendingWork
  /** Number and time of the last commit, and the time of the first. */
  revision = 0
  timeMs = 0
  createdAt = 0
  /** A step failed halfway, so memory no longer is what the rows say. The entity has to be loaded again. */
  isStale = false
  /** Size of the last snapshot. */
  snapshotBytes = 0
  /** Null, unless its kind is listed and it has a commit. */
  listing: Listing | null = null
  /** The state as objects, as bytes, or both. */
  #state: unknown = null
  #packed: Uint8Array | null = null
  /** Size of the commits after it; Infinity if the next step needs a snapshot anyway. */
  #commitBytes = Number.POSITIVE_INFINITY
  /** The last wake row that was deleted together with a message. */
  #lastDeletedWakeAt: number | null = null

  /**
   * Folds the tail, which it takes over; null: a new entity.
   * @throws HoldfastError SUSPENDED, if this definition can't.
   */
  constructor(definition: EntityDefinition, key: EntityKey, tail: LogTail | null, limits: AppLimits) {
    this.definition = definition
    this.key = key
    this.limits = limits
    this.pending = new PendingWork(tail?.snapshot)
    try {
      if (tail === null) this.#reset()
      else this.#replay(tail)
    } catch (error) {
      const advice = 'Its rows are unchanged: run a version that can load them'
      throw new HoldfastError('SUSPENDED', `${entityName(key)} can't be loaded: ${messageOf(error)}. ${advice}`, {
        cause: error,
      })
    }
  }

  get state(): unknown {
    this.#state ??= decode(this.#packed!)
    return this.#state
  }

  /** About the size of the state when stored. */
  get bytes(): number {
    const commitBytes = Number.isFinite(this.#commitBytes) ? this.#commitBytes : 0
    // A run keeps what its commits have. Most commits of other entities replace what was there.
    return this.listing === null ? Math.max(this.snapshotBytes, commitBytes / 4) : this.snapshotBytes + commitBytes
  }

  /** Keeps the state only as bytes, which take about a third of the memory, until it is needed again. */
  pack(): void {
    try {
      this.#packed ??= encodeStrictly(this.#state).slice()
      this.#state = null
      this.listing &&= detached(this.listing)
    } catch {
      // It can't be stored, which its next snapshot reports.
    }
  }

  /** Runs a command. A refusal or a failure is a commit too, so that it is fenced and later copies find it. */
  call({ id, issuedAt, name, caller, args }: Call, nowMs: number): CallStep {
    const call = { id, name, caller }
    const timeMs = this.#nextCommitTime(Math.max(nowMs, issuedAt))
    const commit: Commit = { timeMs, call }
    try {
      const command = handlerOf(this.definition, 'commands', name)
      const reply = HandlerContext.run(this, commit, (ctx) => command(ctx, ...decodeArguments(args)))
      commit.outcome = reply === undefined ? {} : { reply }
      const outcome = reply === undefined ? NO_REPLY : encodeChecked('the reply', commit.outcome, this.limits)
      return { step: this.#buildStep(commit), outcome, failure: null }
    } catch (error) {
      this.#abortStep(commit)
      const { outcome, failure } = this.#outcomeOf(error, 'commands', name)
      return { step: this.#buildStep({ timeMs, call, outcome }), outcome: encode(outcome), failure }
    }
  }

  /** @throws HoldfastError, if the handler fails. The timer then stays owed. */
  fireTimer(name: string, nowMs: number): Step {
    return this.#runHandler({ timeMs: this.#nextCommitTime(nowMs), fired: name }, `the timer ${name}`, (ctx) => {
      return handlerOf(this.definition, 'timers', name)(ctx)
    })
  }

  /**
   * A step of a built-in kind that neither a call nor a timer has caused.
   * @throws HoldfastError, if the handler fails.
   */
  step(handler: (ctx: HandlerContext) => void, nowMs: number): Step {
    return this.#runHandler({ timeMs: this.#nextCommitTime(nowMs) }, 'a step', handler)
  }

  /**
   * Strikes out a message that its receiver has answered.
   * @throws HoldfastError, if the handler `refused` fails. The message then stays owed.
   */
  settleMessage(message: PendingMessage, outcome: Outcome, nowMs: number): Step {
    const commit: Commit = { timeMs: this.#nextCommitTime(nowMs), settled: message.id }
    if (!('rejected' in outcome || 'failed' in outcome)) return this.#buildStep(commit)
    const { onRejected } = this.definition
    if (onRejected === undefined || ('failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN')) {
      const step = this.#buildStep(commit)
      // Without details, and with a short code: together with the message they might not fit into a row.
      const brief = 'rejected' in outcome ? { rejected: messageOf(outcome.rejected) } : outcome
      const value = encode({ message, outcome: brief })
      step.rows.push({ key: keys.index(this.key.shard, 'deadLetters', this.key.id, message.id), value })
      return step
    }
    const rejection =
      'rejected' in outcome
        ? new RejectedError(outcome.rejected, outcome.details)
        : new RejectedError(outcome.failed, outcome.message)
    const { type, to, name, args } = decode<PendingMessage>(encode(message))
    return this.#runHandler(commit, 'the handler refused', (ctx) => onRejected(ctx, { type, to, name, args }, rejection))
  }

  /**
   * From when on the wake row has to be moved. Periods end for all entities at once, so each group waits for a part of
   * the next one.
   */
  get timerIndexUpdateAtMs(): number {
    const { timerIndexPeriodMs } = this.limits
    const atMs = this.pending.timerIndexUpdateAtMs(timerIndexPeriodMs)
    return atMs === 0 ? 0 : atMs + Math.floor((timerIndexPeriodMs * this.key.shard[2]) / this.definition.shards)
  }

  /** A step that only moves the wake row, if that is due. */
  maybeUpdateTimerIndex(nowMs: number): Step | null {
    return nowMs < this.timerIndexUpdateAtMs ? null : this.#buildStep({ timeMs: this.#nextCommitTime(nowMs) })
  }

  /** A step that only writes a snapshot, if that is overdue: steps that are undone can't write one. */
  maybeCatchUpSnapshot(nowMs: number): Step | null {
    const isDue = this.revision > 0 && this.#commitBytes >= Math.max(this.snapshotBytes, this.limits.snapshotAfterBytes)
    return isDue ? this.#buildStep({ timeMs: this.#nextCommitTime(nowMs) }) : null
  }

  /** The next step writes one. */
  requireSnapshot(): void {
    this.#commitBytes = Math.max(this.#commitBytes, this.limits.rowBytesMax)
  }

  /** The encoded `Outcome` of a view, which is a copy. */
  view(name: string, args: Uint8Array): Uint8Array {
    try {
      const view = handlerOf(this.definition, 'views', name)
      const reply = expectSynchronous('it', view(this.state, ...decodeArguments(args)))
      return encodeChecked('its value', { reply }, this.limits)
    } catch (error) {
      return encode(this.#outcomeOf(error, 'views', name).outcome)
    }
  }

  #reset(): void {
    this.#packed = null
    this.pending = new PendingWork()
    this.isStale = false
    if (this.definition.listing !== undefined) {
      this.#state = {}
      this.#commitBytes = 0
      return
    }
    this.#state = this.#copyOfState('initial', this.definition.initialState(this.key.id))
    // Commit 1 must be possible.
    encodeChecked('the initial state', { ...this.snapshot(), createdAt: Number.MAX_SAFE_INTEGER }, this.limits)
  }

  #copyOfState(source: string, state: unknown): unknown {
    if (typeof expectSynchronous(source, state) === 'object' && state !== null) return decode(encodeStrictly(state))
    throw invalidArgument(`the state from ${source}`, state, 'an object or an array, which reducers can change')
  }

  #replay({ snapshot, commits, revision, timeMs, snapshotBytes, commitBytes }: LogTail): void {
    const { definition } = this
    if (snapshot.schemaVersion > definition.schemaVersion) throw invalidArgument('its shape', snapshot.schemaVersion, `${definition.schemaVersion}`)
    this.#state = snapshot.state
    for (let schemaVersion = snapshot.schemaVersion; schemaVersion < definition.schemaVersion; schemaVersion++) {
      const migrate = definition.migrations.get(String(schemaVersion))
      if (migrate !== undefined) this.#state = this.#copyOfState(`from[${schemaVersion}]`, migrate(this.state))
    }
    for (const commit of commits) {
      for (const [name, data] of commit.events ?? []) {
        expectSynchronous(`the reducer ${name}`, handlerOf(definition, 'events', name)(this.state, data))
      }
      this.pending.apply(commit)
    }
    this.revision = revision
    this.timeMs = timeMs
    this.createdAt = snapshot.createdAt
    this.listing = definition.listing?.(this.state, this.createdAt) ?? null
    this.snapshotBytes = snapshotBytes
    if (snapshot.schemaVersion === definition.schemaVersion) this.#commitBytes = commitBytes
  }

  #nextCommitTime(nowMs: number): number {
    assert(!this.isStale, 'a stale entity takes no step')
    return Math.max(this.timeMs, nowMs)
  }

  #runHandler(commit: Commit, what: string, handler: (ctx: HandlerContext) => unknown): Step {
    try {
      HandlerContext.run(this, commit, handler)
      return this.#buildStep(commit)
    } catch (error) {
      this.#abortStep(commit)
      throw this.#handlerError(what, error)
    }
  }

  #abortStep(commit: Commit): void {
    this.isStale ||= commit.events !== undefined
    // Commit 1 needs a snapshot, whatever its outcome.
    if (this.revision === 0) this.#reset()
  }

  #outcomeOf(
    error: unknown,
    section: 'commands' | 'views',
    name: string,
  ): { outcome: Outcome; failure: HoldfastError | null } {
    if (error instanceof RejectedError) {
      try {
        // As deeply nested as in its commit, which must not fail.
        return decode(encodeChecked('the refusal', { outcome: rejectionOutcome(error), failure: null }, this.limits))
      } catch (encodingError) {
        return this.#outcomeOf(encodingError, section, name)
      }
    }
    const isKnown = this.definition[section].has(name)
    const failure = isKnown ? this.#handlerError(`the ${section.slice(0, -1)} ${formatArgument(name)}`, error) : (error as HoldfastError)
    return { outcome: { failed: failure.code, message: failure.message.toWellFormed() }, failure }
  }

  #handlerError(what: string, error: unknown): HoldfastError {
    const code = error instanceof HoldfastError && error.code === 'TOO_LARGE' ? 'TOO_LARGE' : 'COMMAND_FAILED'
    const advice = error instanceof HoldfastError ? '' : '; mend it (a command says no by throwing Refused)'
    const message = `${what} of ${entityName(this.key)} failed, and changed nothing: ${messageOf(error)}${advice}`
    return new HoldfastError(code, message, { cause: error })
  }

  /** Encodes the rows of a step. Throws only for a step that adds something, so any other can always be recorded. */
  #buildStep(commit: Commit): Step {
    const { key, limits, isStale } = this
    const revision = this.revision + 1
    const rows: RowWrite[] = []
    const hasEffects = commit.events !== undefined || commit.sends !== undefined || commit.timers !== undefined
    if (commit.events !== undefined) this.#packed = null
    this.isStale = true
    if (!isStale) {
      this.pending.apply(commit)
      this.#maybeMoveTimerIndexEntry(commit, rows)
    }
    if (revision === 1) {
      this.createdAt = commit.timeMs
      if (this.definition.listing !== undefined) commit.isOrigin = true
      else rows.push({ key: keys.index(key.shard, 'all', key.id), value: NO_VALUE })
    }
    const value = hasEffects ? encodeChecked('the step', commit, limits, encode) : encode(commit)
    rows.push({ key: keys.commit(key, revision), value })
    this.#commitBytes += value.length
    const snapshot = isStale ? null : this.#maybeSnapshot(hasEffects || revision === 1)
    if (snapshot !== null) rows.push({ key: keys.snapshot(key, revision), value: snapshot })
    this.revision = revision
    this.timeMs = commit.timeMs
    this.isStale = isStale
    return { revision, commit, rows, hasSnapshot: snapshot !== null, listingChange: isStale ? null : this.#updateListing() }
  }

  #updateListing(): ListingChange | null {
    const before = this.listing
    const after = this.definition.listing?.(this.state, this.createdAt) ?? null
    if (before?.status === after?.status && before?.updatedAt === after?.updatedAt && before?.busyKey === after?.busyKey) return null
    this.listing = after
    return { id: this.key.id, before, after }
  }

  #maybeMoveTimerIndexEntry(commit: Commit, rows: RowWrite[]): void {
    const { pending, key, limits } = this
    // A row that stays costs a load at a takeover, and a step. Only who sends again and again is better off with it.
    const isDone = commit.settled !== undefined && pending.messages.size === 0 && pending.timers.size === 0
    if (isDone && pending.wakeAt !== this.#lastDeletedWakeAt) this.#lastDeletedWakeAt = pending.wakeAt
    else if (commit.timeMs < this.timerIndexUpdateAtMs) return
    const write = (ms: number | null, value: Uint8Array | null) => {
      if (ms !== null) rows.push({ key: keys.index(key.shard, 'timers', ms, key.id), value, dedupKey: `${ms} ${key.id}` })
    }
    write(pending.wakeAt, null)
    commit.wakeAt = pending.wakeAt = pending.requiredWakeAt(limits.timerIndexPeriodMs)
    write(pending.wakeAt, NO_VALUE)
  }

  /**
   * Snapshots at most double what is written. Near the bound they come sooner, so that the step that takes the state
   * over it is the one that fails.
   */
  #maybeSnapshot(isRequired: boolean): Uint8Array | null {
    const { limits, snapshotBytes } = this
    const dueBytes = Math.min(Math.max(snapshotBytes, limits.snapshotAfterBytes), limits.rowBytesMax - snapshotBytes)
    if (this.#commitBytes < dueBytes) return null
    try {
      const bytes = encodeChecked('the state, with the messages that it owes,', this.snapshot(), limits)
      if (this.revision > 0) limits.onHit('snapshotAfterBytes')
      this.snapshotBytes = bytes.length
      this.#commitBytes = 0
      return bytes
    } catch (error) {
      if (isRequired) throw error
      return null
    }
  }

  /** It shares the state. */
  snapshot(): Snapshot {
    const { definition, state, pending, createdAt } = this
    const messages = [...pending.messages.values()]
    return { schemaVersion: definition.schemaVersion, state, timers: [...pending.timers], messages, wakeAt: pending.wakeAt, createdAt }
  }
}

/** `tags` would keep the objects of the state alive. */
function detached(listing: Listing): Listing {
  const tags = [...listing.tags()]
  return { ...listing, tags: () => tags }
}
