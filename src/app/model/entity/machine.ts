import { formatArgument, invalidArgument } from '../../../common/base/arguments.js'
import { assert } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { ValidationError } from '../../../common/base/schema.js'
import { HandlerContext, runReducer } from './context.js'
import { type EntityDefinition, handlerOf, type Listing, timerHandlerOf } from './definition.js'
import { applyDelta } from './delta/format.js'
import { isEqualValue } from './equality.js'
import { executionOf } from './execution.js'
import { applyBackfills } from './fields.js'
import type { IndexSpec } from './indexes/definition.js'
import { EntryCache } from './indexes/entries.js'
import { protectBuiltIns } from './isolation/built-ins.js'
import type { ReducerCost } from './isolation/draft.js'
import { FrozenState } from './isolation/frozen-state.js'
import { ReadOnlyAccess } from './isolation/read-only.js'
import type { Owner } from './isolation/shared-objects.js'
import type { AppLimits } from './limits.js'
import { addMessage, deadLetterKey, parseMessageId } from './message.js'
import { type Receiver, receiverName } from './message-queues.js'
import { applyWithOverflow, withoutOverflow } from './outbox-rows.js'
import { messageOf, type Outcome, RejectedError, rejectionOutcome } from './outcome.js'
import { PendingWork } from './pending-work.js'
import { isAnyonePresentAfter, type PresenceChange } from './presence.js'
import { retentionIndexRow, retentionIndexTime } from './retention.js'
import {
  type Commit,
  checkpointRow,
  type DeadLetterMessage,
  type EntityKey,
  entityName,
  keys,
  liveOriginRow,
  NO_VALUE,
  needsReducers,
  type PendingMessage,
  type RestoreSource,
  type RowWrite,
  type Snapshot,
  type StoredEvent,
  type StoredShardSummary,
} from './rows.js'
import { validateArguments } from './schema.js'
import type { ListingChange } from './shard-summary.js'
import { NO_USES } from './use-counts.js'
import { decode, decodeArguments, encode, encodeChecked, encodeStrictly, expectSynchronous } from './values.js'
import { callView, type TimeLimit, type ViewCall } from './view.js'
import type { ExpectedRun, Visitor } from './visitor.js'

interface CallGuards {
  /** The call fails with this error instead of running. */
  readonly refusal?: HoldfastError | RejectedError | null
  /** An interrupted command is rolled back like one that has thrown. */
  readonly timeLimit?: TimeLimit | undefined
}

const HANDLER_ADVICE = 'commands and views reject a call by throwing RejectedError'
const TICK_ADVICE = "a live state outlasts a deploy, so raise the entity's version if you have changed its fields"

const NO_REPLY = encode({}).slice()
/** The built-in timer behind `expireAfter`. A user's timer cannot start with a colon. */
export const EXPIRY_TIMER = ':expiry'
/** A snapshot is due once the deltas take this many operations to apply. That bounds a load, which the watchdog limits. */
const REPLAY_OPERATIONS_MAX = 500_000
/** Once a query has read this many values through proxies, later ones get a frozen copy of the state. */
const FROZEN_READS_MIN = 200

/** One invocation of a command, by a caller or by a message. Retries have the same `id`. */
export interface Call {
  readonly id: string
  /**
   * A cluster time that is the same for every retry of the call. The call's commit never gets an earlier timestamp, so
   * a backward search of the log for a duplicate can stop at this time.
   */
  readonly issuedAt: number
  readonly name: string
  readonly caller: string | null
  /** The arguments, as an encoded array. */
  readonly args: Uint8Array
  /** Set if the caller generated the entity's id for this call, so that no other call can have created the entity. */
  readonly createsEntity?: true
  /** The W3C trace context of the span that made the call, if it is traced. */
  readonly traceparent?: string
  /** Whether the outcome is kept as a receipt, or the call only releases an earlier one. See receipts.ts. */
  readonly receipt?: 'keep' | 'release'
  readonly visitor?: Visitor
  readonly expectedRun?: ExpectedRun
}

/** The end of a log: the last snapshot, and the commits after it, oldest first. */
export interface LogTail {
  readonly snapshot: Snapshot
  readonly commits: readonly Commit[]
  /** The revision of the last commit. `timeMs` is its timestamp. */
  readonly revision: number
  readonly timeMs: number
  readonly snapshotBytes: number
  readonly commitBytes: number
}

/** One state transition of an entity: its commit, and all the rows that must be written atomically to record it. */
export interface Step {
  readonly revision: number
  readonly commit: Commit
  readonly rows: RowWrite[]
  readonly listingChange: ListingChange | null
  /** Set if the step has dead-lettered a message. */
  readonly deadLetter?: DeadLetterMessage
}

/** Limits where one handler may send. See `EntityMachine.withGate`. */
export interface SendGate {
  isFull(receiver: Receiver): boolean
  /** If set, the state is encoded first, so that a refused step can be undone without a reload. */
  readonly expectsRefusal: boolean
}

/** Thrown instead of taking a step that would send to a full receiver. */
export class ReceiverFullError extends Error {
  override readonly name = 'ReceiverFullError'
  readonly receiver: Receiver

  constructor({ type, to }: Receiver) {
    super(`${receiverName({ type, to })} is full`)
    this.receiver = { type, to }
  }
}

/** The result of running a command. */
export interface CallStep {
  readonly step: Step
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
  /** Why the call failed. Null if the command returned normally or threw `RejectedError`. */
  readonly failure: HoldfastError | null
}

/**
 * The state machine of one entity. It runs the user's handlers against the in-memory state and returns each transition
 * as a {@link Step}. It does no I/O and reads no clock: the caller supplies the time, and must write the steps' rows in
 * order.
 */
export class EntityMachine {
  readonly definition: EntityDefinition
  readonly key: EntityKey
  readonly limits: AppLimits
  pending: PendingWork
  /** The revision of the last commit, or 0. `timeMs` is that commit's timestamp, and `createdAt` the first commit's. */
  revision = 0
  timeMs = 0
  createdAt = 0
  /** See `Snapshot.createdRevision`. */
  createdRevision: number | null = null
  /** See `Snapshot.lastRestore`. */
  lastRestore: Snapshot['lastRestore']
  /** The log has no revision below this one. See `startLogAfter`. */
  firstRevision = 1
  /**
   * Set when a step was aborted after changing the state. Memory no longer matches the log, so a reload is required.
   */
  isStale = false
  /** The encoded size of the last snapshot. */
  snapshotBytes = 0
  /** Null unless the entity is a workflow run with at least one commit. */
  listing: Listing | null = null
  /** The shard's `erasedRuns` as of the current call. */
  erasedRuns = NO_USES
  /** See `ShardIndexes.inService`. Null unless the machine runs on its shard's owner. */
  shardIndexes: { readonly inService: readonly IndexSpec[] } | null = null
  /** The rows that the current step has written with `Sender.write`. */
  readonly extraRows: RowWrite[] = []
  /** The state is held as objects (`#state`), in encoded form (`#packed`), or both. */
  #state: unknown = null
  #packed: Uint8Array | null = null
  /** The copy for views. It is valid only while its source is `#state`. */
  #frozen: FrozenState | null = null
  /** Whatever replaces the state must discard this. */
  #indexEntries: EntryCache | null = null
  /**
   * The encoded state before its migration, until a handler succeeds. Snapshots store this one meanwhile, so a version
   * that has acknowledged nothing leaves the entity loadable by the previous version.
   */
  #unmigrated: { readonly schemaVersion: number; readonly packed: Uint8Array } | null = null
  /** See `Snapshot.backfilled`. It describes the stored state, which `#unmigrated` may hold. */
  #backfilled = 0
  /** The size of the commits since the last snapshot. Infinity forces the next step to write a snapshot. */
  #commitBytes = Number.POSITIVE_INFINITY
  #hasDeletedCheckpoint = false
  /** The time of the last timer index entry that was deleted early because its message had been delivered. */
  #lastDeletedWakeAt: number | null = null
  /** See `Snapshot.activeAt`. */
  #activeAt = 0
  #gate: SendGate | undefined
  /** The cost of the reducers since the last snapshot. For commits before the load, that of applying their deltas. */
  #cost: ReducerCost = { addedBytes: 0, operations: 0 }

  /**
   * Loads the entity from `tail`, whose objects it keeps and mutates. A null tail creates a new entity.
   *
   * @throws HoldfastError `SUSPENDED` if this definition cannot load the log.
   */
  constructor(definition: EntityDefinition, key: EntityKey, tail: LogTail | null, limits: AppLimits) {
    this.definition = definition
    this.key = key
    this.limits = limits
    if (tail !== null) definition.log.expectReadable(key, tail.snapshot)
    this.pending = new PendingWork(tail?.snapshot)
    try {
      if (tail === null) this.#reset()
      else executionOf(definition).run(() => this.#load(tail))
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

  /** False before the first successful command, and after a deletion. The entity may have a log nevertheless. */
  get exists(): boolean {
    return this.createdRevision !== null
  }

  /**
   * Whether the outbox exceeds its hard limit. Backpressure prevents that, unless entities send messages in a cycle.
   */
  get isOutboxExhausted(): boolean {
    return this.limits.exceeds('outboxBytesMax', this.pending.messageBytes)
  }

  get indexEntries(): EntryCache {
    this.#indexEntries ??= new EntryCache(this)
    return this.#indexEntries
  }

  /** Whether the state may come from a migration whose result is not stored, so that other code may load another. */
  get isMigratedInMemory(): boolean {
    return this.#unmigrated !== null
  }

  get nextRevision(): number {
    return Math.max(this.revision + 1, this.firstRevision)
  }

  /**
   * Makes a new log start at a higher revision and time than any log that its shard has purged. One of those may have
   * belonged to a deleted entity with the same id, whose revisions and message ids must not be reused.
   */
  startLogAfter({
    purgedRevision = 0,
    erasedAt = 0,
    tombstonedAt = 0,
  }: Pick<StoredShardSummary, 'purgedRevision' | 'erasedAt' | 'tombstonedAt'>): void {
    this.firstRevision = purgedRevision + 1
    this.timeMs = Math.max(erasedAt, tombstonedAt) + 1
  }

  /** An estimate of the state's encoded size. */
  get bytes(): number {
    const commitBytes = Number.isFinite(this.#commitBytes) ? this.#commitBytes : 0
    return this.definition.log.estimateStateBytes({ snapshotBytes: this.snapshotBytes, commitBytes })
  }

  /** Like `bytes`, but it also counts the copy for views. */
  get memoryBytes(): number {
    return this.#frozen?.hasCopy ? 2 * this.bytes : this.bytes
  }

  /** Drops the decoded state until it is next needed. The encoded form takes about a third of the memory. */
  pack(): void {
    try {
      this.#packed ??= encodeStrictly(this.#state).slice()
      this.#state = null
      this.#frozen = null
      this.listing &&= detached(this.listing)
    } catch {
      // An aborted step has left a state that cannot be encoded. It is about to be reloaded.
    }
  }

  /**
   * Runs a reducer, and returns its encoded delta if it has changed the state. The reducers of built-in types are trusted
   * to keep the state storable, and have no deltas, because a deploy cannot change them.
   */
  changeState(reducer: (state: object) => void): Uint8Array | null {
    const delta = executionOf(this.definition).reduce(this.state as object, this.#cost, reducer)
    if (delta !== null) this.#frozen?.onChanged(delta)
    if (delta !== null) this.#indexEntries?.onChanged(delta)
    return delta
  }

  /** Applies stored events to the state with this definition's reducers, without taking a step. */
  replayEvents(events: readonly StoredEvent[]): void {
    this.#packed = null
    for (const [name, data] of events) {
      const reducer = handlerOf(this.definition, 'events', name)
      this.changeState((state) => runReducer(reducer, state, data))
    }
  }

  /**
   * Replaces the state with one that an operator has rebuilt from the events.
   *
   * @throws HoldfastError `TOO_LARGE` if the state cannot be stored. The machine is then stale.
   */
  replaceState(state: unknown, nowMs: number): Step {
    this.#state = state
    this.#packed = null
    this.#unmigrated = null
    this.#indexEntries = null
    this.#expectIndexable()
    return this.#buildStep({ timeMs: this.#nextCommitTime(nowMs), rebuilt: true, setsState: true }, true)
  }

  /**
   * Replaces the state and the timers with earlier ones, and creates the entity if necessary. The state must have been
   * migrated. The outbox and the present callers stay as they are.
   *
   * @throws HoldfastError `TOO_LARGE` if the state cannot be stored. The machine is then stale.
   */
  restore(earlier: Pick<Snapshot, 'state' | 'timers'> & { readonly source: RestoreSource }, nowMs: number): Step {
    const { source } = earlier
    // Watchers and consumers receive the commits that have `events`.
    const commit: Commit = { timeMs: this.#nextCommitTime(nowMs), restored: source, events: [], deltas: null }
    const current = [...this.pending.timers.keys()].filter((name) => name !== EXPIRY_TIMER)
    const timers = new Map<string, number | null>([...current.map((name) => [name, null] as const), ...earlier.timers])
    if (timers.size > 0) commit.timers = [...timers]
    this.#state = earlier.state
    this.#indexEntries = null
    this.lastRestore = { revision: this.nextRevision, source }
    return this.#buildHandlerStep(commit)
  }

  /**
   * Calls `takeStep`, but undoes its handler if that sends to a receiver that the gate considers full.
   *
   * @throws ReceiverFullError in that case. There is no commit, and the machine may be stale.
   */
  withGate<T>(gate: SendGate | undefined, takeStep: () => T): T {
    if (gate === undefined) return takeStep()
    if (gate.expectsRefusal) this.#packed ??= encodeStrictly(this.#state).slice()
    const cost = { ...this.#cost }
    this.#gate = gate
    try {
      return takeStep()
    } catch (error) {
      // Only building a step discards the encoded state, so that still is the state from before the handler.
      if (error instanceof ReceiverFullError && this.#packed !== null) {
        this.#state = null
        this.#cost = cost
        this.isStale = false
      }
      throw error
    } finally {
      this.#gate = undefined
    }
  }

  /**
   * Runs a command. Rejections and failures also produce a commit, so that they pass through the shard's fence and a
   * retry of the call finds the same outcome.
   */
  call(
    { id, issuedAt, name, caller, args, traceparent }: Call,
    nowMs: number,
    argsHash?: string,
    { refusal, timeLimit }: CallGuards = {},
  ): CallStep {
    const call = argsHash === undefined ? { id, name, caller } : { id, name, caller, argsHash }
    const timeMs = this.#nextCommitTime(Math.max(nowMs, issuedAt))
    const commit: Commit = { timeMs, call }
    if (traceparent !== undefined) commit.traceparent = traceparent
    const owner = Symbol()
    try {
      const command = handlerOf(this.definition, 'commands', name)
      if (refusal) throw refusal
      if (this.isOutboxExhausted) throw this.#exhaustedError()
      const values = validateArguments(name, this.definition.commandSchemas.get(name), decodeArguments(args))
      const run = (ctx: HandlerContext) => command(ctx, ...values)
      const reply = HandlerContext.run(this, commit, timeLimit ? (ctx) => timeLimit(() => run(ctx)) : run, owner)
      commit.outcome = reply === undefined ? {} : { reply }
      const outcome = reply === undefined ? NO_REPLY : encodeChecked('the reply', commit.outcome, this.limits)
      this.#expectUnshared('the reply', reply, owner)
      return { step: this.#buildHandlerStep(commit), outcome, failure: null }
    } catch (error) {
      this.#abortStep(commit)
      if (error instanceof ReceiverFullError) throw error
      const { outcome, failure } = this.#outcomeOf(error, 'commands', name, owner)
      return { step: this.#buildStep({ timeMs, call, outcome }), outcome: encode(outcome), failure }
    }
  }

  /**
   * Runs the handler of a due timer.
   *
   * @throws HoldfastError if the handler fails. The timer then remains pending.
   */
  fireTimer(name: string, nowMs: number): Step {
    return this.#runHandler({ timeMs: this.#nextCommitTime(nowMs), fired: name }, `the timer ${name}`, (ctx) => {
      if (name === EXPIRY_TIMER) return this.#deleteIfExpired(ctx)
      const { handler, key } = timerHandlerOf(this.definition, name)
      return handler(ctx, key)
    })
  }

  /**
   * Adds a caller to the present ones or removes it, and runs the handler for that.
   *
   * @throws HoldfastError if the handler fails. The set is then unchanged.
   */
  changePresence({ handler, caller }: PresenceChange, nowMs: number): Step {
    const isConnect = handler === 'onConnect'
    assert(this.exists && this.pending.present.has(caller) !== isConnect, 'presence handlers must alternate')
    const timeMs = this.#nextCommitTime(nowMs)
    const commit = isConnect ? { timeMs, connected: caller } : { timeMs, disconnected: caller }
    const what = `the ${handler} handler for ${formatArgument(caller)}`
    return this.#runHandler(commit, what, (ctx) => this.definition.presence?.[handler]?.(ctx, caller))
  }

  /**
   * Runs a tick of the live state. Returns null if it has done nothing that needs a commit.
   *
   * @throws HoldfastError if the handler fails.
   */
  tick(handler: (ctx: HandlerContext) => void, nowMs: number, owner: Owner): Step | null {
    const commit: Commit = { timeMs: this.#nextCommitTime(nowMs), ticked: true }
    try {
      HandlerContext.run(this, commit, handler, owner)
      const hasEffects = (commit.events ?? commit.sends ?? commit.timers ?? commit.deleted) !== undefined
      return hasEffects ? this.#buildHandlerStep(commit) : null
    } catch (error) {
      this.#abortStep(commit)
      throw error instanceof ReceiverFullError ? error : this.#handlerError('the tick', error, TICK_ADVICE)
    }
  }

  /** Forgets the present callers, which an earlier release of the type has stored. */
  clearPresence(nowMs: number): Step {
    return this.#runHandler({ timeMs: this.#nextCommitTime(nowMs), presenceCleared: true }, 'a step', () => {})
  }

  /**
   * Runs a step that a driver or an operator initiates, rather than a call or a timer.
   *
   * @throws HoldfastError if the handler fails.
   */
  step(handler: (ctx: HandlerContext) => void, nowMs: number): Step {
    return this.#runHandler({ timeMs: this.#nextCommitTime(nowMs) }, 'a step', handler)
  }

  /**
   * Removes a message from the outbox once its receiver has responded. If the message was rejected or failed, this runs
   * `onRejected`.
   *
   * The message is dead-lettered instead if there is no such handler, its outcome is unknown, its sender has been
   * deleted, an operator has resent it, or the outbox exceeds its hard limit.
   *
   * @param handlerError - The last error of an `onRejected` that keeps failing. If given, the message is dead-lettered.
   *
   * @throws HoldfastError if `onRejected` fails. The message then remains pending.
   */
  settleMessage(message: PendingMessage, outcome: Outcome, nowMs: number, handlerError?: string): Step {
    const commit: Commit = { timeMs: this.#nextCommitTime(nowMs), settled: message.id }
    const { onSettled } = this.definition
    if (onSettled)
      return this.#runHandler(commit, 'a step', (ctx) => onSettled(ctx as never, message as never, outcome))
    if (!('rejected' in outcome || 'failed' in outcome)) return this.#buildStep(commit)
    const onRejected = handlerError === undefined ? this.definition.onRejected : undefined
    const isSenderDeleted = this.createdRevision === null || message.revision < this.createdRevision
    const rejection =
      'rejected' in outcome
        ? new RejectedError(outcome.rejected, outcome.details)
        : new RejectedError(outcome.failed, outcome.message)
    const isUnknown = 'failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN'
    if (onRejected === undefined || isSenderDeleted || isUnknown || message.isResent || this.isOutboxExhausted) {
      const step = this.#buildStep(commit)
      // Truncate the texts, because together with the message they might not fit into one row.
      const reason = messageOf(rejection.message) + (handlerError === undefined ? '' : `; then ${handlerError}`)
      const deadLetter = { message, code: messageOf(rejection.code), reason }
      step.rows.push({ key: deadLetterKey(this.key, parseMessageId(message.id)), value: encode(deadLetter) })
      return { ...step, deadLetter }
    }
    const { type, to, name, args } = decode<PendingMessage>(encode(message))
    return this.#runHandler(commit, 'the onRejected handler', (ctx) =>
      onRejected(ctx, { type, to, name, args }, rejection),
    )
  }

  /** Removes a message from the outbox for an operator. No handler runs, because the message may have been delivered. */
  discardMessage({ id }: PendingMessage, nowMs: number): Step {
    return this.#buildStep({ timeMs: this.#nextCommitTime(nowMs), settled: id, isDiscarded: true })
  }

  /**
   * Puts a dead letter into the outbox again. It gets a new id, because its receiver would answer the old id with the
   * old outcome. This does not create a sender that has been deleted.
   *
   * @throws HoldfastError `TOO_LARGE` if the step cannot be stored. The machine is then stale.
   */
  resendMessage({ type, to, name, args }: PendingMessage, nowMs: number): Step {
    const commit: Commit = { timeMs: this.#nextCommitTime(nowMs) }
    addMessage(this, commit, { type, to, name, args, isResent: true })
    return this.#buildStep(commit)
  }

  /**
   * The time from which the entity's timer index entry needs updating. Index periods end at the same instant for all
   * entities, so each shard adds its own offset to spread the writes over the next period.
   */
  get timerIndexUpdateAtMs(): number {
    const { timerIndexPeriodMs } = this.limits
    const atMs = this.pending.timerIndexUpdateAtMs(timerIndexPeriodMs)
    return atMs === 0 ? 0 : atMs + Math.floor((timerIndexPeriodMs * this.key.shard[2]) / this.definition.shards)
  }

  /** Returns a step that only updates the timer index entry, or null if no update is due. */
  maybeUpdateTimerIndex(nowMs: number): Step | null {
    return nowMs < this.timerIndexUpdateAtMs ? null : this.#buildStep({ timeMs: this.#nextCommitTime(nowMs) })
  }

  /** Returns a step that only writes a snapshot, or null if none is overdue. Aborted steps cannot write snapshots. */
  maybeCatchUpSnapshot(nowMs: number): Step | null {
    const isDue = this.revision > 0 && this.#commitBytes >= Math.max(this.snapshotBytes, this.limits.snapshotAfterBytes)
    return isDue ? this.#buildStep({ timeMs: this.#nextCommitTime(nowMs) }) : null
  }

  /** Whether the expiry timer is missing or too late, because a deploy has added or shortened `expireAfter`. */
  needsExpiryTimer(nowMs: number): boolean {
    const dueMs = this.pending.timers.get(EXPIRY_TIMER) ?? Number.POSITIVE_INFINITY
    return this.exists && this.pending.present.size === 0 && dueMs > nowMs + this.definition.expireAfterMs
  }

  /** Makes the next step write a snapshot. */
  requireSnapshot(): void {
    this.#commitBytes = Math.max(this.#commitBytes, this.limits.rowBytesMax)
  }

  /** Whether the last commit is known to have a snapshot. */
  get hasSnapshot(): boolean {
    return this.#commitBytes === 0
  }

  /** Returns a snapshot row for the last commit, which must not have one yet. Null if the state cannot be stored. */
  snapshotRow(): RowWrite | null {
    this.requireSnapshot()
    const value = this.#maybeSnapshot(false)
    return (
      value && {
        key: keys.snapshot(this.key, this.revision),
        value,
        dedupKey: `snapshot ${this.revision} ${this.key.id}`,
      }
    )
  }

  /** Evaluates a view and returns its encoded `Outcome`, which shares nothing with the state. */
  view(invocation: ViewCall): Uint8Array {
    try {
      const view = handlerOf(this.definition, 'views', invocation.view)
      const run = (state: unknown) => callView(view, state, invocation)
      if (!this.definition.isUserCode) return this.#encodeView(run(this.state))
      if (this.#frozen?.source !== this.state) return this.#readThroughProxies(run)
      return this.#encodeView(this.#frozenState().evaluate(run))
    } catch (error) {
      return encode(this.#outcomeOf(error, 'views', invocation.view).outcome)
    }
  }

  /**
   * Evaluates a view for watchers. The value is frozen, and shares its unchanged parts with `previous`. Its size is not
   * checked, because that would take time in proportion to it.
   */
  watchedView(invocation: ViewCall, previous: unknown): Outcome {
    // Built-in types have no deltas, with which a frozen copy could follow them.
    if (!this.definition.isUserCode) return decode(this.view(invocation))
    try {
      const view = handlerOf(this.definition, 'views', invocation.view)
      return { reply: this.#frozenState().evaluate((state) => callView(view, state, invocation), previous) }
    } catch (error) {
      return this.#outcomeOf(error, 'views', invocation.view).outcome
    }
  }

  #readThroughProxies(run: (state: unknown) => unknown): Uint8Array {
    const access = new ReadOnlyAccess()
    const reply = protectBuiltIns(() => run(access.wrap(this.state)))
    access.finish()
    const outcome = this.#encodeView(reply)
    this.#expectUnshared('its value', reply)
    if (access.operations >= FROZEN_READS_MIN) this.#frozen = new FrozenState(this.state)
    return outcome
  }

  #frozenState(): FrozenState {
    if (this.#frozen === null || this.#frozen.source !== this.state) this.#frozen = new FrozenState(this.state)
    return this.#frozen
  }

  #encodeView(reply: unknown): Uint8Array {
    return encodeChecked('its value', { reply }, this.limits)
  }

  #reset(): void {
    this.#packed = null
    this.#indexEntries = null
    this.pending = new PendingWork()
    this.isStale = false
    if (this.definition.log.startsEmpty) {
      this.#state = {}
      this.createdRevision = 0
      this.#commitBytes = 0
      return
    }
    this.#state = this.#initialState()
    this.createdRevision = null
    // Fail the load, since no command could succeed.
    encodeChecked('the initial state', { ...this.snapshot(), createdAt: Number.MAX_SAFE_INTEGER }, this.limits)
  }

  #initialState(): unknown {
    return this.#copyOfState(
      'initialState',
      protectBuiltIns(() => this.definition.initialState(this.key.id)),
    )
  }

  #copyOfState(source: string, state: unknown): unknown {
    const what = `the state from ${source}`
    if (typeof expectSynchronous(source, state) !== 'object' || state === null)
      throw invalidArgument(what, state, 'an object or an array, which reducers can change')
    const bytes = encodeStrictly(state)
    this.#expectUnshared(what, state)
    return decode(bytes)
  }

  #expectUnshared(what: string, value: unknown, owner?: Owner): void {
    executionOf(this.definition).expectUnshared(what, value, owner)
  }

  /** Deltas apply to the version that the snapshot has, because the commit that raises it always has a snapshot. */
  #load({ snapshot, commits, revision, timeMs, snapshotBytes, commitBytes }: LogTail): void {
    const { definition } = this
    if (snapshot.createdRevision !== null && snapshot.schemaVersion > definition.schemaVersion)
      throw invalidArgument('its stored version', snapshot.schemaVersion, `${definition.schemaVersion}`)
    this.#state = snapshot.state ?? this.#initialState()
    this.createdRevision = snapshot.createdRevision
    this.lastRestore = snapshot.lastRestore
    this.#activeAt = commits.findLast(isActivity)?.timeMs ?? snapshot.activeAt ?? timeMs
    let stateVersion = snapshot.state === null ? definition.schemaVersion : snapshot.schemaVersion
    for (const commit of commits) {
      if (needsReducers(commit)) {
        // These reducers expect a state of their own version. `expectLoadable` decides whether they may run.
        this.#migrateFrom(stateVersion)
        stateVersion = definition.schemaVersion
        this.replayEvents(commit.events!)
      }
      for (const delta of commit.deltas ?? []) this.#state = applyDelta(this.#state, decode(delta), this.#cost)
      this.pending.apply(commit)
    }
    if (stateVersion < definition.schemaVersion)
      this.#unmigrated = { schemaVersion: stateVersion, packed: encode(this.#state).slice() }
    this.#migrateFrom(stateVersion)
    this.revision = revision
    this.timeMs = timeMs
    this.createdAt = snapshot.createdAt
    this.listing = definition.listing?.(this.state, this.createdAt) ?? null
    this.snapshotBytes = snapshotBytes
    if (snapshot.state === null || stateVersion === snapshot.schemaVersion) this.#commitBytes = commitBytes
    if (snapshot.state !== null) this.#applyBackfills(snapshot.backfilled ?? 0)
    if (this.exists && definition.indexes.length > 0) this.indexEntries.tolerateUnfit(definition.indexes)
  }

  /** Only the indexes that this code declares, and those that are in service, can fail a step. */
  #expectIndexable(): void {
    const { indexes } = this.definition
    if (indexes.length > 0) this.indexEntries.expectFit(indexes)
    const inService = this.shardIndexes?.inService ?? []
    if (inService.length > 0) this.indexEntries.expectAllFit(inService)
  }

  /** The next step writes a snapshot, so that a backfill is applied once, and later deltas find its field. */
  #applyBackfills(done: number): void {
    this.#backfilled = done
    const due = this.definition.backfills?.slice(done) ?? []
    if (due.length === 0) return
    applyBackfills(this.#state, this.#initialState(), due)
    this.requireSnapshot()
  }

  #migrateFrom(stateVersion: number): void {
    for (let version = stateVersion; version < this.definition.schemaVersion; version++) {
      const migrate = this.definition.migrations.get(String(version))
      if (migrate !== undefined) this.#state = this.#copyOfState(`migrations[${version}]`, migrate(this.state))
    }
  }

  #nextCommitTime(nowMs: number): number {
    assert(!this.isStale, 'a stale entity must be reloaded before its next step')
    return Math.max(this.timeMs, nowMs)
  }

  #runHandler(commit: Commit, what: string, handler: (ctx: HandlerContext) => unknown): Step {
    try {
      HandlerContext.run(this, commit, handler)
      return this.#buildHandlerStep(commit)
    } catch (error) {
      this.#abortStep(commit)
      throw error instanceof ReceiverFullError ? error : this.#handlerError(what, error)
    }
  }

  /** Whoever can wait without risking a deadlock does so. The others fail, which stops a runaway cycle. */
  #exhaustedError(): Error {
    const fullest = this.pending.queues.fullest()
    return this.#gate?.isFull(fullest) ? new ReceiverFullError(fullest) : outboxExhaustedError(this.limits)
  }

  #abortStep(commit: Commit): void {
    this.isStale ||= commit.events !== undefined
    this.extraRows.length = 0
    // The first commit needs a snapshot whatever its outcome, so restore the initial state.
    if (this.revision === 0) this.#reset()
  }

  #outcomeOf(
    error: unknown,
    section: 'commands' | 'views',
    name: string,
    owner?: Owner,
  ): { outcome: Outcome; failure: HoldfastError | null } {
    if (error instanceof RejectedError) {
      try {
        this.#expectUnshared('the rejection', error.details, owner)
        // Encode the rejection at the same nesting depth as in its commit, because encoding the commit must not fail.
        return decode(encodeChecked('the rejection', { outcome: rejectionOutcome(error), failure: null }, this.limits))
      } catch (encodingError) {
        return this.#outcomeOf(encodingError, section, name)
      }
    }
    const isHandlerAtFault = this.definition[section].has(name) && !(error instanceof ValidationError)
    const failure = isHandlerAtFault
      ? this.#handlerError(`the ${section.slice(0, -1)} ${formatArgument(name)}`, error)
      : (error as HoldfastError)
    return { outcome: { failed: failure.code, message: failure.message.toWellFormed() }, failure }
  }

  #handlerError(what: string, error: unknown, hint = HANDLER_ADVICE): HoldfastError {
    const code = error instanceof HoldfastError && error.code === 'TOO_LARGE' ? 'TOO_LARGE' : 'COMMAND_FAILED'
    const advice = error instanceof HoldfastError ? '' : `; fix the code (${hint})`
    const message = `${what} of ${entityName(this.key)} failed, and changed nothing: ${messageOf(error)}${advice}`
    return new HoldfastError(code, message, { cause: error })
  }

  /** Builds the step of a handler that has succeeded. Only such a step can create or delete the entity. */
  #buildHandlerStep(commit: Commit): Step {
    const refused = this.#gate && commit.sends?.find((each) => this.isOutboxExhausted || this.#gate!.isFull(each))
    if (refused) throw new ReceiverFullError(refused)
    if (!commit.deleted) this.#expectIndexable()
    const existed = this.exists
    this.#maybeDeleteCheckpoint(commit)
    if (commit.deleted) this.#applyDeletion(commit)
    else {
      this.createdRevision ??= this.nextRevision
      this.#maybeSetExpiryTimer(commit)
    }
    const upgrades = this.#unmigrated !== null && (isActivity(commit) || !this.exists || commit.events !== undefined)
    if (upgrades) this.#unmigrated = null
    if (existed === this.exists) return this.#buildStep(commit, upgrades || commit.deleted)
    if (commit.events === undefined && this.definition.isUserCode) commit.setsState = true
    const step = this.#buildStep(commit, true)
    const { shard, id } = this.key
    step.rows.push({ key: keys.index(shard, 'all', id), value: this.exists ? NO_VALUE : null, dedupKey: `all ${id}` })
    return step
  }

  /**
   * Even a type without a live state may have a checkpoint, from an earlier release. It would be stale if a later one
   * added `live` again. Deleting it blindly, once per load, is cheaper than looking for it.
   */
  #maybeDeleteCheckpoint(commit: Commit): void {
    const { isUserCode, presence, live } = this.definition
    const mayBeLeftOver = presence !== undefined && live === undefined && this.exists && !this.#hasDeletedCheckpoint
    if (!isUserCode || !(commit.deleted || commit.presenceCleared || mayBeLeftOver)) return
    this.extraRows.push(checkpointRow(this.key, null), liveOriginRow(this.key, null))
    this.#hasDeletedCheckpoint = true
  }

  #applyDeletion(commit: Commit): void {
    delete commit.timers
    if (!this.exists && commit.events === undefined) return void delete commit.deleted
    // Watchers and consumers receive the commits that have `events`.
    commit.events ??= []
    this.#indexEntries = null
    this.#state = this.#initialState()
    this.createdRevision = null
  }

  /**
   * Sets the timer for `expireAfter`. Moving it on every call would enlarge every commit. Instead it fires at its
   * original time, and is set again if the entity has been active since.
   */
  #maybeSetExpiryTimer(commit: Commit): void {
    const { expireAfterMs } = this.definition
    if (!Number.isFinite(expireAfterMs)) return
    if (isAnyonePresentAfter(this.pending.present, commit)) {
      // The entity cannot expire now, and a timer that kept firing would cost commits. The last departure sets it again.
      if (this.pending.timers.has(EXPIRY_TIMER)) commit.timers = [...(commit.timers ?? []), [EXPIRY_TIMER, null]]
      return
    }
    const hasFired = commit.fired === EXPIRY_TIMER
    const isEarly = hasFired && this.#activeAt + expireAfterMs > commit.timeMs
    const dueMs = (isEarly ? this.#activeAt : commit.timeMs) + expireAfterMs
    if (!hasFired && (this.pending.timers.get(EXPIRY_TIMER) ?? Number.POSITIVE_INFINITY) <= dueMs) return
    commit.timers ??= []
    commit.timers.push([EXPIRY_TIMER, dueMs])
  }

  #deleteIfExpired(ctx: HandlerContext): void {
    const hasOtherWork = this.pending.timers.size > 1 || this.pending.messages.size > 0
    if (!hasOtherWork && this.#activeAt + this.definition.expireAfterMs <= ctx.nowMs) ctx.delete()
  }

  /**
   * Encodes the rows of a commit and advances the revision. Only a commit with events, messages or timers can be too
   * large and throw, so the commit that records a failure always succeeds.
   */
  #buildStep(commit: Commit, needsSnapshot = false): Step {
    const { key, isStale } = this
    const revision = this.nextRevision
    const isFirst = this.revision === 0
    const rows = this.extraRows.splice(0)
    const hasEffects = (commit.events ?? commit.sends ?? commit.timers ?? commit.connected) !== undefined
    if (commit.events !== undefined) this.#packed = null
    this.isStale = true
    if (!isStale) {
      applyWithOverflow(this, commit, rows)
      this.#maybeMoveTimerIndexEntry(commit, rows)
    }
    if (isActivity(commit)) this.#activeAt = commit.timeMs
    this.#maybeAddRetentionIndexEntry(commit, rows)
    if (isFirst) {
      this.createdAt = commit.timeMs
      this.definition.log.markFirst(commit, revision)
    }
    if (needsSnapshot && commit.deltas !== undefined) commit.deltas = null
    const value = hasEffects ? this.#encodeEffects(commit) : encode(commit)
    if (needsSnapshot || commit.deltas === null) this.requireSnapshot()
    rows.push({ key: keys.commit(key, revision), value })
    this.#commitBytes += value.length
    const snapshot = isStale ? null : this.#maybeSnapshot(hasEffects || isFirst || needsSnapshot)
    if (snapshot !== null) rows.push({ key: keys.snapshot(key, revision), value: snapshot })
    this.revision = revision
    this.timeMs = commit.timeMs
    this.isStale = isStale
    return {
      revision,
      commit,
      rows,
      listingChange: isStale ? null : this.#updateListing(),
    }
  }

  /** Encodes a commit. A snapshot replaces deltas that are larger than it would be, or that do not fit into the row. */
  #encodeEffects(commit: Commit): Uint8Array {
    const { limits } = this
    if (commit.deltas) {
      const deltaBytes = commit.deltas.reduce((sum, { length }) => sum + length, 0)
      const value = deltaBytes < Math.max(this.snapshotBytes, limits.snapshotAfterBytes) ? encode(commit) : null
      if (value !== null && value.length <= limits.rowBytesMax) return value
      commit.deltas = null
    }
    return encodeChecked('the step', commit, limits, encode)
  }

  #maybeAddRetentionIndexEntry({ timeMs, deleted }: Commit, rows: RowWrite[]): void {
    const { definition, key } = this
    if (!definition.log.isTrimmed || (this.exists && !Number.isFinite(definition.retentionMs))) return
    const indexMs = retentionIndexTime(definition, key.id, timeMs)
    // A deletion gets an exact entry, so that the log is purged as soon as the retention has passed.
    if (deleted) rows.push(retentionIndexRow(key, timeMs))
    else if (this.revision === 0 || indexMs !== retentionIndexTime(definition, key.id, this.timeMs))
      rows.push(retentionIndexRow(key, indexMs))
  }

  #updateListing(): ListingChange | null {
    const before = this.listing
    const after = this.definition.listing?.(this.state, this.createdAt) ?? null
    if (
      before?.status === after?.status &&
      before?.updatedAt === after?.updatedAt &&
      before?.busyKey === after?.busyKey &&
      before?.root === after?.root &&
      before?.tagsKey === after?.tagsKey &&
      isEqualValue(before?.labels, after?.labels)
    )
      return null
    this.listing = after
    return { id: this.key.id, before, after }
  }

  #maybeMoveTimerIndexEntry(commit: Commit, rows: RowWrite[]): void {
    const { pending, key, limits } = this
    // A leftover index entry costs an extra step later, and a load if the shard moves. So delete the entry together
    // with the last message, but only once per period: an entity that keeps sending is better off keeping its entry.
    const isDone = commit.settled !== undefined && pending.messages.size === 0 && pending.timers.size === 0
    if (isDone && pending.present.size === 0 && pending.wakeAt !== this.#lastDeletedWakeAt)
      this.#lastDeletedWakeAt = pending.wakeAt
    else if (!commit.deleted && commit.timeMs < this.timerIndexUpdateAtMs) return
    const write = (ms: number | null, value: Uint8Array | null) => {
      if (ms !== null)
        rows.push({ key: keys.index(key.shard, 'timers', ms, key.id), value, dedupKey: `${ms} ${key.id}` })
    }
    write(pending.wakeAt, null)
    pending.wakeAt = pending.requiredWakeAt(limits.timerIndexPeriodMs)
    commit.wakeAt = pending.wakeAt
    write(pending.wakeAt, NO_VALUE)
  }

  /**
   * Encodes a snapshot if one is due. Snapshots are spaced so that they at most double the bytes written. Near the row
   * size limit they become more frequent, so that the step that makes the state too large is the one that fails.
   */
  #maybeSnapshot(isRequired: boolean): Uint8Array | null {
    const { limits, snapshotBytes } = this
    const dueBytes = Math.min(Math.max(snapshotBytes, limits.snapshotAfterBytes), limits.rowBytesMax - snapshotBytes)
    const isDue = this.#commitBytes >= dueBytes || this.#cost.operations > REPLAY_OPERATIONS_MAX
    const loggedBytes = snapshotBytes + this.#commitBytes
    // A small event can add a lot to the state. If that may exceed the limit, the snapshot is encoded just to measure it.
    if (!isDue && loggedBytes + this.#cost.addedBytes <= limits.rowBytesMax) return null
    try {
      const bytes = encodeChecked(
        'the state',
        withoutOverflow(this.#storedSnapshot()),
        limits,
        encodeStrictly,
        this.pending.inlineMessageBytes,
      )
      if (!isDue) {
        this.#cost.addedBytes = Math.max(0, bytes.length - loggedBytes)
        return null
      }
      this.#cost = { addedBytes: 0, operations: 0 }
      if (this.revision > 0) limits.onHit('snapshotAfterBytes')
      this.snapshotBytes = bytes.length
      this.#commitBytes = 0
      return bytes
    } catch (error) {
      if (isRequired) throw error
      return null
    }
  }

  #storedSnapshot(): Snapshot {
    const snapshot = this.snapshot()
    if (!this.exists) return { ...snapshot, schemaVersion: 1, state: null }
    if (this.#unmigrated === null) return snapshot
    const { schemaVersion, packed } = this.#unmigrated
    const backfilled = snapshot.backfilled !== undefined && { backfilled: this.#backfilled }
    return { ...snapshot, schemaVersion, state: decode(packed), ...backfilled }
  }

  /** Returns a snapshot that refers to the live state. Encode it before the next step. */
  snapshot(): Snapshot {
    const { definition, state, pending, createdAt } = this
    const messages = [...pending.messages.values()]
    const backfilled = Math.max(this.#backfilled, definition.backfills?.length ?? 0)
    return {
      schemaVersion: definition.schemaVersion,
      state,
      timers: [...pending.timers],
      messages,
      ...(pending.present.size > 0 && { present: [...pending.present] }),
      wakeAt: pending.wakeAt,
      createdAt,
      createdRevision: this.createdRevision,
      ...(Number.isFinite(definition.expireAfterMs) && { activeAt: this.#activeAt }),
      ...(backfilled > 0 && { backfilled }),
      ...(this.lastRestore && { lastRestore: this.lastRestore }),
    }
  }
}

function outboxExhaustedError({ outboxBytesMax }: AppLimits): HoldfastError {
  const advice = 'look for a cycle of entities that sends more messages than it receives'
  return new HoldfastError('TOO_LARGE', `its outbox holds more than ${outboxBytesMax} bytes; ${advice}`)
}

/** Returns whether a commit postpones the entity's expiry. */
function isActivity({ call, fired, settled, connected, disconnected, ticked, restored }: Commit): boolean {
  return (
    (call ?? settled ?? connected ?? disconnected ?? ticked ?? restored) !== undefined ||
    (fired !== undefined && fired !== EXPIRY_TIMER)
  )
}

/** Strips the state and the events from a tail, so that an entity that cannot be loaded can be deleted or rebuilt. */
export function withoutState(tail: LogTail): LogTail {
  const commits = tail.commits.map((commit) => ({ ...commit, events: [], deltas: [] }))
  return { ...tail, snapshot: { ...tail.snapshot, state: null }, commits }
}

/** Copies a listing, because its `tags` closure would keep the decoded state from being garbage collected. */
function detached(listing: Listing): Listing {
  const tags = [...listing.tags()]
  return { ...listing, tags: () => tags }
}
