import { invalidArgument } from '../../../common/base/arguments.js'
import { assertNever } from '../../../common/base/assert.js'
import { backoffMs } from '../../../common/base/backoff.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { expectLoadable } from '../../model/entity/loadable.js'
import {
  type Call,
  EntityMachine,
  type LogTail,
  ReceiverFullError,
  type SendGate,
  type Step,
} from '../../model/entity/machine.js'
import type { Receiver } from '../../model/entity/message-queues.js'
import { messageOf, type Outcome, RejectedError } from '../../model/entity/outcome.js'
import type { PresenceChange } from '../../model/entity/presence.js'
import { MESSAGE_EXPIRED, receiptRow } from '../../model/entity/receipts.js'
import { RecentCalls } from '../../model/entity/recent-calls.js'
import { discardMessage, replaceState, resendMessage, withoutState } from '../../model/entity/repairs.js'
import {
  type DeadLetterMessage,
  type EntityKey,
  entityName,
  keys,
  type PendingMessage,
  type RowKey,
  type RowWrite,
  type Suspension,
  suspensionRows,
} from '../../model/entity/rows.js'
import { PRESENCE_TIMER, parseTimerName, TICK_TIMER } from '../../model/entity/timers.js'
import { decodeArguments, encode, encodeChecked } from '../../model/entity/values.js'
import {
  inputOf,
  normalizeInvocation,
  type TimeLimit,
  type ViewCall,
  type ViewInvocation,
} from '../../model/entity/view.js'
import { entityExists, readEntity, readTail, type StoredEntity, trimmedError } from '../base/log.js'
import {
  type DeleteRunRequest,
  type DiscardMessagesRequest,
  DONE,
  type ErasureRequest,
  type EventsRequest,
  type Failure,
  failure,
  failureOf,
  type HostReply,
  type HostRequest,
  type Obstacle,
  overloaded,
  type QueryRequest,
  type RebuildRequest,
  type Respond,
  type RestoreRequest,
  type RunRequest,
  unavailable,
  type WatchRequest,
} from '../base/messages.js'
import type { Invocation } from '../base/ports.js'
import { withTraceparent } from '../base/tracing.js'
import { Backpressure, isFull, outboxFull } from './backpressure.js'
import { startCommandSpan } from './command-span.js'
import { cpuAccountsOf, NO_ACCOUNTS } from './cpu-quotas.js'
import { DeadLetterRepairs } from './dead-letters.js'
import { countErasedRun, frozenCountsOf, wasErasedSinceFreeze } from './erasure/frozen-counts.js'
import { readTombstoneMs, tombstoneRows } from './erasure/tombstones.js'
import type { FailureIndex } from './failures.js'
import { FencedError } from './fence.js'
import { argsHashOf, hasRecord, recordRows, repeatedOutcome } from './idempotency.js'
import { EntityEntries } from './indexes/entity-entries.js'
import type { ShardIndexes } from './indexes/shard-indexes.js'
import { LiveLoop } from './live/loop.js'
import type { Ticker } from './live/ticker.js'
import { EntityOutbox } from './outbox.js'
import { isDeliveredWhilePaused } from './paused-delivery.js'
import { EntityPresence } from './presence/entity-presence.js'
import type { PresenceSweeper } from './presence/sweeper.js'
import { quarantineError } from './quarantine.js'
import { rebuildState } from './rebuild.js'
import { type CurrentLog, readCurrentLog, restoreImage } from './restore.js'
import { type CallBatch, findEarlierCalls, mayPrecedeLog, needsSearch, tooOldOutcome } from './search.js'
import type { ActiveEntity, HostServices, ShardServices } from './services.js'
import { HANDLER_BACKOFF, TimerRetries } from './timer-retries.js'
import { DurableViews } from './watch/durable-views.js'
import { EventWatchers } from './watch/events.js'

/** While a log search is running, recent call ids are rotated only once in this many sweeps. */
const SEARCH_SWEEPS = 15
/** An entity fires at most this many timers before it waits for their commit, so that other entities get a turn. */
const TIMERS_PER_BATCH_MAX = 256
/** Each discarded message is a commit, so one request discards at most this many. */
const DISCARDS_MAX = 1_000
const NEW_ENTITY: StoredEntity = { tail: null, snapshotAt: 0, suspension: null }

/**
 * How urgently an entity is loaded. 'last' is for watchers, and 'none' skips the read for an entity known to be new.
 */
export type LoadPriority = 'soon' | 'last' | 'none'

/** What protects an erased id against late retries: its own tombstone, or a time that holds for its whole shard. */
export type ErasureTrace = 'tombstone' | 'erasedAt'

/** The background work of a workflow or consumer shard, such as dispatching tasks. A driver lives for one claim. */
export interface ShardDriver {
  /** Called once the claim is committed. */
  start(): void
  /** Called when the claim ends. */
  stop(): void
  /** Called when an entity has been loaded, or has taken a step that is not committed yet. */
  onChange(activation: Activation, step: Step | 'loaded'): void
  /** Called with a step that is about to join a batch. It may add rows to the step. */
  beforeCommit?(activation: Activation, step: Step): void
  /** Serves a workflow-specific request for a loaded entity. */
  serve?(activation: Activation, request: RunRequest, respond: Respond): void
  deleteRun?(request: DeleteRunRequest): Promise<Obstacle | null>
  /** Returns a retryable failure if the call has arrived too early. */
  deferralOf?(machine: EntityMachine, call: Call): Failure | null
  /** Returns true if the calls must wait for the store. The driver then calls `resume`, or fails them through `respond`. */
  maybeHold?(activation: Activation, calls: CallBatch, resume: () => void): boolean
  onUndelivered?(activation: Activation, message: PendingMessage, reason: Failure): void
  isOverloadedBy?(request: HostRequest): boolean
  /** Called every few seconds. */
  sweep?(nowMs: number): void
}

/** What an activation uses of its `Shard`. */
export interface ParentShard extends ShardServices {
  readonly host: HostServices & { readonly memory: { onUnpacked(activation: Activation): void } }
  readonly driver: ShardDriver | null
  readonly activations: ReadonlyMap<string, Activation>
  readonly failures: FailureIndex
  readonly indexes: ShardIndexes
  readonly presenceSweeper: PresenceSweeper
  readonly ticker: Ticker
  readonly justCommitted: Set<Activation>
  readonly storedIds: { onEmptyLoad(): void }
  evict(activation: Activation, createdByMs?: number): void
  isBeforeClaim(timeMs: number): boolean
  serveErasure(request: ErasureRequest, respond: Respond): void
}

/**
 * An entity in the memory of its shard's owner, like an activation in Orleans. It loads the entity, deduplicates calls,
 * runs them on the `EntityMachine`, and fires timers. A failure of user code never suspends the entity, because any
 * caller could provoke one with bad arguments.
 *
 * Steps are applied to memory immediately. Replies, query results, messages and watch updates are held back until the
 * steps that they depend on are committed.
 */
export class Activation implements ActiveEntity {
  /** Whether it has had a call that an earlier owner may have run without committing it. */
  hasCallFromBeforeClaim = false
  readonly shard: ParentShard
  readonly key: EntityKey
  /** Null if the entity type does not track who watches it. */
  readonly presence: EntityPresence | null
  /** The last revision that the store has acknowledged. */
  committed = 0
  /**
   * The monotonic time of the first sweep after the entity's last use. Infinity if it was used since the last sweep.
   */
  usedMs = Number.POSITIVE_INFINITY
  /**
   * Whether `MemoryManager` keeps the state decoded. If not, `uses` counts the ticks that used it since the last sweep.
   */
  staysUnpacked = false
  uses = 0
  /** Null if the entity type has no live state. */
  readonly #live: LiveLoop | null
  readonly #entries: EntityEntries
  #machine: EntityMachine | null = null
  /** Why the last load produced no machine, for example because the entity is suspended. */
  #loadFailure: Failure | null = null
  #isProvisionallySuspended = false
  /** The stored row that lists the entity's quarantined inputs, if there are any. */
  #quarantine: StoredEntity['suspension'] = null
  /** The callbacks waiting for the current load. Null if the entity is not being loaded. */
  #waiting: (() => void)[] | null = null
  /** The requests waiting for the next search of the log. Null if no search is running. */
  #searches: CallBatch[] | null = null
  #recent: RecentCalls | null = null
  #outbox: EntityOutbox | null = null
  /** Null until the entity has had a message in its outbox. */
  #backpressure: Backpressure | null = null
  #deadLetters: DeadLetterRepairs | null = null
  #events: EventWatchers | null = null
  #views: DurableViews | null = null
  #timerRetries: TimerRetries | null = null
  /** The failures of `onRejected` for pending messages, by message id. */
  #rejectionFailures: Map<string, { readonly count: number; readonly message: string }> | null = null
  /** Consecutive failed steps of a workflow run or consumer partition, which backs off until `#pausedUntilMs`. */
  #handlerFailures = 0
  #pausedUntilMs = 0
  /** The result of `readTombstoneMs`. Null until a call has needed it. */
  #tombstoneMs: number | null = null
  /** The result of `wasErasedSinceFreeze`. Null until a call has needed it. */
  #isErasedSinceFreeze: boolean | null = null
  #sweepsInSearch = 0
  #lastTimerRevision = 0

  constructor(shard: ParentShard, id: string, load: LoadPriority) {
    this.shard = shard
    this.key = { shard: shard.key, id }
    const { presence } = shard.definition
    this.presence = presence === undefined ? null : new EntityPresence(this, presence.graceMs)
    this.#live = shard.definition.live === undefined ? null : new LiveLoop(this)
    this.#entries = new EntityEntries(shard, { isNew: load === 'none' })
    if (load === 'none') this.#install(NEW_ENTITY)
    else this.#load(load === 'last')
  }

  /** Null while the entity is being loaded, or if it is suspended or failed to load. */
  get machine(): EntityMachine | null {
    return this.#machine
  }

  /** Whether the entity can be evicted. It cannot while it has uncommitted rows, which the next load would miss. */
  get isIdle(): boolean {
    return !this.isWatched && this.isSettled
  }

  /** Whether the entity has no work in progress. It may have watchers. */
  get isSettled(): boolean {
    if (this.#waiting !== null || this.#searches !== null || (this.#outbox?.inFlight ?? 0) > 0) return false
    if (this.#deadLetters?.isIdle === false || !this.#entries.isCommitted) return false
    if (this.#machine === null) return true
    return this.#machine.revision === this.committed && this.#machine.pending.present.size === 0
  }

  /**
   * Whether the log must not be trimmed now, because a call that backpressure has refused needs it for deduplication.
   */
  get holdsLog(): boolean {
    return this.shard.nowMs() < (this.#backpressure?.holdsLogUntilMs ?? 0)
  }

  get failingTimers(): number {
    return this.#machine === null ? 0 : (this.#timerRetries?.countIn(this.#machine.pending) ?? 0)
  }

  /** Leases count too: a host that kept taking them after losing the shard would hide them from the real owner. */
  get isWatched(): boolean {
    if (this.#events !== null || this.#views !== null) return true
    return this.presence?.hasLeases === true || this.#live?.views.watchers.isWatched === true
  }

  get bytes(): number {
    if (this.#machine === null) return 0
    return (
      this.#machine.memoryBytes + this.#machine.pending.messageBytes + (this.#live?.bytes ?? 0) + this.#entries.bytes
    )
  }

  serve(request: HostRequest, respond: Respond): void {
    this.usedMs = Number.POSITIVE_INFINITY
    if (request.op === 'leases') return respond(this.presence?.serve(request) ?? DONE)
    if (this.#waiting !== null) return void this.#waiting.push(() => this.serve(request, respond))
    const machine = this.#machine
    switch (request.op) {
      case 'calls':
        return this.#call({
          calls: request.calls,
          senderOutboxBytes: request.senderOutboxBytes,
          respond,
          searchedUpTo: 0,
          found: null,
        })
      case 'query':
        return machine === null ? this.#respondWithLoadFailure(respond) : this.#query(machine, request, respond)
      case 'events':
      case 'watch':
        return machine === null ? this.#respondWithLoadFailure(respond) : this.#watch(machine, request, respond)
      case 'state':
        return this.shard.read(() => this.#stateAt(request.revision), {
          done: (reply) =>
            reply.type === 'failure' ? this.shard.confirmOwnership(() => respond(reply)) : respond(reply),
          failed: (error) => this.shard.confirmOwnership(() => respond(failureOf(error))),
        })
      case 'report':
      case 'result':
      case 'answer':
      case 'published':
      case 'output':
        if (machine === null) return this.#respondWithLoadFailure(respond)
        if (this.shard.driver?.serve) return this.shard.driver.serve(this, request, respond)
        return respond(failure(invalidArgument('the type', request.type, 'a workflow')))
      case 'index':
        return respond(unavailable('an index is not served by the owner of a shard'))
      case 'resume':
        this.#setSuspension(null)
        return this.shard.commits.afterCommit(() => respond({ type: 'outcomes', outcomes: [encode({})] }))
      case 'delete':
        return this.#delete(request.revision, respond)
      case 'rebuild':
        return this.#rebuild(request, respond)
      case 'restore':
        return this.#restore(request, respond)
      case 'discardMessages':
        return machine === null
          ? this.#respondWithLoadFailure(respond)
          : this.#discardMessages(machine, request, respond)
      case 'eraseHistory':
      case 'deleteRun':
        return this.shard.serveErasure(request, respond)
      case 'resend':
      case 'discard':
        this.#deadLetters ??= new DeadLetterRepairs(this)
        return this.#deadLetters.serve(request, respond)
      default:
        return assertNever(request)
    }
  }

  /** Returns the machine, or throws the reason why there is none. */
  requireMachine(): EntityMachine {
    if (this.#machine !== null) return this.#machine
    const { code, message } = this.#loadFailure ?? unavailable('the entity is being loaded')
    throw new HoldfastError(code, message)
  }

  /** Forgets the recent events, and overwrites the last checkpoint, which may be older than the erased commits. */
  onHistoryErased(): void {
    this.#events?.clear()
    this.#live?.checkpoint()
  }

  /** Runs `action` as soon as no load is in progress. It never runs if the shard is no longer owned. */
  whenLoaded(action: () => void): void {
    if (this.#waiting !== null) this.#waiting.push(action)
    else if (this.shard.phase === 'owned') action()
  }

  /** Brings the entity's index entries up to date for a build. No load may be in progress. */
  reindex(): void {
    if (this.#machine !== null) return this.#entries.reconcile(this.#machine)
    this.#entries.onUnloadable(this.key.id, this.#loadFailure!.message)
    // The next sweep then retries the load.
    this.usedMs = Number.POSITIVE_INFINITY
  }

  onCommitted(): void {
    this.#events?.publish()
    this.#views?.publish()
    this.#live?.publish()
    this.processPendingWork()
  }

  /** Runs the presence handlers and timers that are due, sends pending messages, and sets the alarm for the next work. */
  processPendingWork(): void {
    if (this.shard.isPaused) return this.#deliverWhilePaused()
    if (this.presence === null) this.#maybeClearPresence()
    else this.presence.runDueHandlers()
    const machine = this.#machine
    const { shard } = this
    if (machine === null || machine.pending.wakeAt === null || shard.phase !== 'owned') return
    const { pending } = machine
    const nowMs = shard.nowMs()
    if (pending.messages.size > 0) this.#backpressure ??= new Backpressure()
    // A timer that fails or waits must not keep the outbox from draining.
    const timerMs = nowMs < this.#pausedUntilMs ? this.#pausedUntilMs : this.#fireDueTimers(machine, nowMs)
    if (this.#machine === null) return
    const moved = machine.maybeUpdateTimerIndex(nowMs)
    if (moved !== null) this.#record(machine, moved)
    if (pending.messages.size > 0) this.#outbox ??= new EntityOutbox(this)
    const retryMs = this.#outbox?.deliver(pending, nowMs) ?? Number.POSITIVE_INFINITY
    const nextMs = Math.min(timerMs, retryMs, machine.timerIndexUpdateAtMs)
    if (Number.isFinite(nextMs)) shard.setAlarm(this.key.id, nextMs)
  }

  /** Records the receiver's outcome for a message. Returns whether the message is no longer pending. */
  settleMessage(message: PendingMessage, outcome: Outcome): boolean {
    const machine = this.#machine
    if (machine === null) return false
    if (!machine.pending.messages.has(message.id)) return true
    const { count = 0, message: lastError } = this.#rejectionFailures?.get(message.id) ?? {}
    // Give up eventually, because the later messages to the same receiver wait for this one.
    const handlerError = machine.limits.exceeds('failuresMax', count + 1) ? lastError : undefined
    this.#rejectionFailures?.delete(message.id)
    const settle = () => machine.settleMessage(message, outcome, this.shard.nowMs(), handlerError)
    const callsHandler = handlerError === undefined && ('rejected' in outcome || 'failed' in outcome)
    const invocation = callsHandler ? { handler: 'the onRejected handler', input: message.id } : undefined
    return this.#tryStep(machine, settle, invocation, (error) => {
      this.#rejectionFailures ??= new Map()
      this.#rejectionFailures.set(message.id, { count: count + 1, message: messageOf(error) })
    })
  }

  changePresence(change: PresenceChange, onError: (error: HoldfastError) => void): boolean {
    const machine = this.#machine!
    const invocation = { handler: `the ${change.handler} handler`, input: change.caller }
    const gate = this.#backpressure?.gateForTimer(machine, PRESENCE_TIMER)
    const takeStep = () => machine.withGate(gate, () => machine.changePresence(change, this.shard.nowMs()))
    return this.#unlessFull(machine, () => this.#tryStep(machine, takeStep, invocation, onError)) === true
  }

  tryTick(machine: EntityMachine, tick: () => Step | null, onError: (error: HoldfastError) => void): boolean {
    const backpressure = this.#backpressure
    if (backpressure !== null && backpressure.timerReadyAtMs(machine, TICK_TIMER) > this.shard.nowMs()) return false
    const takeStep = () => machine.withGate(backpressure?.gateForTimer(machine, TICK_TIMER), tick)
    const invocation = { handler: 'the tick', input: '', isScheduled: true } as const
    const result = this.#unlessFull(machine, () => this.#tryStep(machine, takeStep, invocation, onError))
    if (result instanceof ReceiverFullError)
      backpressure!.onTimerRefused(machine, TICK_TIMER, result.receiver, this.shard.nowMs())
    return result === true
  }

  onUndelivered(message: PendingMessage, reason: Failure): void {
    if (!this.#machine?.pending.messages.has(message.id)) return
    this.shard.failures.onUndelivered(this.key.id, message, reason.message)
    this.shard.driver?.onUndelivered?.(this, message, reason)
  }

  /** Sends a dead letter again, atomically with the `deletion` of its row. Returns null, or why that is impossible. */
  resendMessage(message: PendingMessage, deletion: RowWrite): Failure | null {
    const machine = this.#machine
    if (machine === null) return this.#loadFailure!
    if (isFull(machine, message)) return outboxFull(machine, message)
    try {
      const step = this.runUserCode(() => resendMessage(machine, message, this.shard.nowMs()))
      step.rows.push(deletion)
      this.#record(machine, step)
      return null
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      this.#reload()
      return failure(error)
    }
  }

  /**
   * Takes a step for the shard's driver, and writes `rows` atomically with it. Returns false if that was not possible.
   */
  step<T>(handler: (ctx: T) => void, rows: readonly RowWrite[] = []): boolean {
    const machine = this.#machine
    if (machine === null || this.shard.phase !== 'owned') return false
    return this.#tryStep(machine, () => {
      const step = machine.step(handler as (ctx: unknown) => void, this.shard.nowMs())
      step.rows.push(...rows)
      return step
    })
  }

  /**
   * Erases a settled entity. `rowKeys` are those of its log, journal and output. Calls that arrive meanwhile wait, and
   * then see a new entity.
   */
  erase(rowKeys: readonly RowKey[], trace: ErasureTrace): void {
    const { timeMs, listing, revision, pending } = this.#machine!
    const { shard, id } = this.key
    const rows: RowWrite[] = rowKeys.map((key) => ({ key, value: null }))
    if (pending.wakeAt !== null) rows.push({ key: keys.index(shard, 'timers', pending.wakeAt, id), value: null })
    if (this.#quarantine !== null) rows.push(...suspensionRows(this.key, null))
    if (trace === 'tombstone') rows.push(...tombstoneRows(this.key, timeMs))
    if (this.shard.definition.category === 'workflow') rows.push(...this.#countErasedRun(timeMs))
    this.shard.failures.onProgress(id, null)
    const stats = this.shard.commits.add(rows, listing && { id: this.key.id, before: listing, after: null })
    // The log of a run always starts at revision 1, because runs have no consumers, and their message ids have a time.
    if (this.shard.definition.category !== 'workflow') stats.purgedRevision = Math.max(stats.purgedRevision, revision)
    if (trace === 'tombstone') stats.tombstonedAt = Math.max(stats.tombstonedAt, timeMs)
    else stats.erasedAt = Math.max(stats.erasedAt, timeMs)
    this.#tombstoneMs = timeMs
    this.#machine = null
    this.#recent = null
    this.#lastTimerRevision = 0
    this.#waiting = []
    // The revision is 0 again until the next log begins.
    this.#events?.onPurged()
    this.#live?.onDeleted(0)
    this.shard.commits.afterCommit(() => {
      if (this.#waiting!.length > 0 || this.isWatched) this.#load()
      else this.shard.evict(this, timeMs)
    })
  }

  #countErasedRun(lastCommitMs: number): RowWrite[] {
    const { definition } = this.shard
    const generation = definition.generationOf?.(this.#machine!.state)
    if (generation === undefined) return []
    const expiresAtMs = lastCommitMs + definition.retentionMs
    const rows = countErasedRun(this.shard, { id: this.key.id, generation, expiresAtMs })
    this.#isErasedSinceFreeze = rows.length > 0
    return rows
  }

  /** Periodic maintenance, called every `recentCallsMs`. */
  sweep(nowMs: number, retained: { bytes: number }): void {
    const machine = this.#machine
    const wasUsed = this.usedMs > nowMs
    if (wasUsed) this.usedMs = nowMs
    // Forget call ids more slowly during a log search. Otherwise a slow search would have to be repeated forever.
    if (machine !== null && this.#searches !== null) this.#sweepsInSearch++
    if (machine !== null && (this.#searches === null || this.#sweepsInSearch % SEARCH_SWEEPS === 0)) {
      if (this.#recent!.rotate(machine)) machine.limits.onHit('recentCallsMs')
    }
    if (this.#events?.sweep(nowMs, retained) === false) this.#events = null
    this.#views?.watchers.sweep(nowMs, retained)
    if (this.#views?.watchers.isWatched === false) this.#views = null
    this.#live?.views.watchers.sweep(nowMs, retained)
    // Retry a failed load. This host is not notified when a provisional suspension expires or the store recovers.
    if (this.#loadFailure !== null && this.#waiting === null && (wasUsed || this.#isProvisionallySuspended))
      this.#load()
    // Read the row again, because the watchdog may have extended a provisional quarantine.
    if (this.#waiting === null && this.#quarantine !== null && this.shard.nowMs() >= this.#quarantine.untilMs)
      this.#reload()
  }

  pack(): void {
    this.#machine?.pack()
  }

  /** Runs user code in a clean async context, under the watchdog. */
  runUserCode<T>(action: () => T, invocation?: Invocation): T {
    if (!this.staysUnpacked) this.shard.host.memory.onUnpacked(this)
    return this.shard.host.ports.userCode.runEntity(this.key, action, invocation)
  }

  runUnlessQuarantined<T>(action: () => T, invocation: Invocation): T {
    const refusal = this.#refusalOf(invocation)
    if (refusal !== null) throw refusal
    return this.shard.host.ports.userCode.runEntity(this.key, action, invocation)
  }

  timeLimitOf(handler: string): TimeLimit | undefined {
    const { host, definition } = this.shard
    // The code of built-in types is ours, and is not written to be interrupted.
    if (definition.category !== 'entity') return undefined
    // After a failover, the provisional quarantine is known before the watchdog has listed the handler.
    const isQuarantined = this.#quarantine?.quarantined?.some((each) => each.handler === handler)
    const hasBlockedHost = isQuarantined || host.blockingHandlers.has(definition.type, handler)
    return hasBlockedHost ? host.ports.userCode.timeLimit : undefined
  }

  evaluateWatchedView(machine: EntityMachine, request: ViewInvocation, previous: unknown): Outcome {
    return this.#runView(request, (call) => machine.watchedView(call, previous))
  }

  /** Returns a failure instead if the view is quarantined. */
  #runView<T>(request: ViewInvocation, run: (call: ViewCall) => T): T | Outcome {
    const input = inputOf(normalizeInvocation(this.shard.definition.views.get(request.view), request))
    const handler = `the view ${request.view}`
    const timeLimit = this.timeLimitOf(handler)
    const invocation = { handler, input, timeLimit }
    const refusal = this.#refusalOf(invocation)
    if (refusal !== null) return { failed: refusal.code, message: refusal.message }
    return this.runUserCode(() => run({ ...request, timeLimit }), invocation)
  }

  #watch(machine: EntityMachine, request: EventsRequest | WatchRequest, respond: Respond): void {
    if (request.op === 'events') {
      this.#events ??= new EventWatchers(this, machine)
      this.#events.poll(machine, request, respond)
    } else if (!request.isLive) {
      this.#views ??= new DurableViews(this)
      this.#views.poll(machine, request, respond)
    } else if (this.#live !== null) this.#live.views.poll(request, respond)
    else respond(failure(invalidArgument('the type', request.type, 'an entity type with a live state')))
  }

  #refusalOf(invocation: Invocation): HoldfastError | null {
    return this.#quarantine && quarantineError(this.key, this.#quarantine.quarantined!, invocation)
  }

  #deliverWhilePaused(): void {
    const { shard, machine } = this
    if (machine === null || shard.phase !== 'owned' || shard.definition.category !== 'workflow') return
    const { entityTypes } = shard.host.router.directory
    const mayDeliver = (messages: readonly PendingMessage[]) => isDeliveredWhilePaused(machine, messages, entityTypes)
    this.#outbox ??= new EntityOutbox(this)
    const retryMs = this.#outbox.deliver(machine.pending, shard.nowMs(), mayDeliver)
    if (Number.isFinite(retryMs)) shard.setAlarm(this.key.id, retryMs)
  }

  #maybeClearPresence(): void {
    const machine = this.#machine
    if (machine !== null && machine.pending.present.size > 0 && this.shard.phase === 'owned')
      this.#tryStep(machine, () => machine.clearPresence(this.shard.nowMs()))
  }

  /** Fires the timers that are due. Returns when to try next, or Infinity if a commit will cause the next attempt. */
  #fireDueTimers(machine: EntityMachine, nowMs: number): number {
    const { pending } = machine
    if (pending.timers.firstDueMs > nowMs) {
      this.#timerRetries = null
      return pending.timers.firstDueMs
    }
    // Wait until the previous timers are committed. Otherwise a timer that sets itself again would outrun the store.
    if (this.#lastTimerRevision > this.committed) return Number.POSITIVE_INFINITY
    // A timer that waits for a receiver holds up no other. The commit that settles a message brings the entity back here.
    const readyAtMs = (name: string) => this.#backpressure?.timerReadyAtMs(machine, name) ?? 0
    const scheduled = this.#timerRetries?.schedule(pending, nowMs) ?? [...pending.timers]
    const timers = scheduled.map(({ name, dueMs }) => [name, Math.max(dueMs, readyAtMs(name))] as const)
    const due = timers.filter(([, atMs]) => atMs <= nowMs).sort(([, a], [, b]) => a - b)
    if (due.length === 0) return timers.reduce((min, [, atMs]) => Math.min(min, atMs), Number.POSITIVE_INFINITY)
    const retryAtMs = (failures: number) => nowMs + backoffMs(this.shard.host.ports.random, failures, HANDLER_BACKOFF)
    for (const [name] of due.slice(0, TIMERS_PER_BATCH_MAX)) {
      const dueMs = pending.timers.dueMsOf(name)
      if (dueMs > nowMs || readyAtMs(name) > nowMs) continue
      const postpone = (error: HoldfastError) => {
        // Stay in memory, because an eviction would reset the backoff and hide the timer from the metrics.
        this.usedMs = Number.POSITIVE_INFINITY
        this.#timerRetries ??= new TimerRetries()
        this.#timerRetries.onFailure(name, dueMs, retryAtMs)
        this.shard.failures.onTimerFailed(this.key.id, name, dueMs, error)
      }
      const invocation = {
        handler: `the timer ${parseTimerName(name).handler}`,
        input: name,
        isScheduled: true,
      } as const
      const gate = this.#backpressure?.gateForTimer(machine, name)
      const fire = () => machine.withGate(gate, () => machine.fireTimer(name, nowMs))
      const hasFired = this.#unlessFull(machine, () => this.#tryStep(machine, fire, invocation, postpone))
      if (hasFired instanceof ReceiverFullError)
        this.#backpressure!.onTimerRefused(machine, name, hasFired.receiver, nowMs)
      if (hasFired !== true) return nowMs
      this.#lastTimerRevision = machine.revision
    }
    return Number.POSITIVE_INFINITY
  }

  /** Drops the machine, and loads it again once its rows are committed. */
  #reload(): void {
    this.#machine = null
    this.#waiting ??= []
    this.shard.commits.afterCommit(() => this.#load())
  }

  #load(isForWatcher = false): void {
    this.#waiting ??= []
    const finish = (loadFailure: Failure | null) => {
      const waiting = this.#waiting!
      this.#waiting = null
      this.#loadFailure = loadFailure
      if (loadFailure === null) this.shard.driver?.onChange(this, 'loaded')
      this.#live?.followPresence()
      this.processPendingWork()
      for (const action of waiting) this.whenLoaded(action)
    }
    const callbacks = {
      done: (stored: StoredEntity) => {
        if (stored.tail === null) this.shard.storedIds.onEmptyLoad()
        finish(this.#install(stored))
      },
      failed: (error: unknown) => finish(failureOf(error)),
    }
    this.shard.read(
      () => this.#entries.readWith(this.key, readEntity(this.shard.host.ports.db, this.key)),
      callbacks,
      isForWatcher ? this.key.id : undefined,
    )
  }

  /** Builds the machine from the stored rows. Returns null on success, or the reason why the entity cannot run. */
  #install({ tail, snapshotAt, suspension }: StoredEntity): Failure | null {
    this.#quarantine = null
    // An expired row would keep the entity in the list and the metric of suspended entities.
    if (suspension !== null && this.shard.nowMs() >= suspension.untilMs)
      this.shard.commits.add(suspensionRows(this.key, null))
    else if (suspension?.quarantined !== undefined) this.#quarantine = suspension
    else if (suspension !== null) {
      this.shard.failures.onProgress(this.key.id, null)
      this.#isProvisionallySuspended = Number.isFinite(suspension.untilMs)
      const name = entityName(this.key)
      const advice = `Fix the cause, then run: holdfast entity resume ${name} --app ${this.key.shard[0]}`
      return failure({ code: 'SUSPENDED', message: `${name} is suspended: ${suspension.reason}. ${advice}` })
    }
    try {
      this.#machine = this.#machineAt(tail)
    } catch (error) {
      this.shard.failures.onLoadFailed(this.key.id, error as HoldfastError)
      // The shard has already warned about entities of a newer version.
      if ((error as HoldfastError).code === 'UNAVAILABLE') return failureOf(error)
      // Confirm ownership before logging: a host with a newer version may have claimed the shard and written these
      // rows.
      if (this.#loadFailure === null) this.shard.confirmOwnership(() => this.#logError(error as HoldfastError))
      return failureOf(error)
    }
    // If a reload finds commits that this host did not write, the host has lost the shard.
    if (this.#recent !== null && this.#machine.revision !== this.committed) throw new FencedError(undefined)
    if (tail === null) this.#machine.startLogAfter(this.shard.fence.summary)
    this.committed = this.#machine.revision
    this.shard.failures.onProgress(this.key.id, this.#machine.pending)
    this.#entries.reconcile(this.#machine)
    this.shard.host.memory.grow(0, this.bytes)
    if (this.#recent === null) {
      const commits = tail?.commits ?? []
      this.#recent = new RecentCalls({ revision: this.committed - commits.length, timeMs: snapshotAt })
      for (const { cause } of commits)
        if (cause.kind === 'call' && !hasRecord(cause.call)) this.#recent.add(cause.call.id)
    } else {
      const step = this.#machine.maybeCatchUpSnapshot(this.shard.nowMs())
      if (step !== null) this.#record(this.#machine, step)
    }
    return null
  }

  #machineAt(tail: LogTail | null): EntityMachine {
    const { definition, host } = this.shard
    if (tail !== null)
      expectLoadable(definition, this.key, tail, host.router.directory.entityTypes.get(definition.type))
    const machine = this.runUserCode(() => new EntityMachine(definition, this.key, tail, host.ports.limits))
    machine.shardIndexes = this.shard.indexes
    return machine
  }

  /**
   * Deletes the entity for an operator, unless it was created after `revision`. This works from the stored log and
   * replays no events, because the entity may be suspended or impossible to load.
   */
  #delete(revision: number, respond: Respond): void {
    const { shard } = this
    const { category, type } = shard.definition
    if (category !== 'entity') return respond(failure(invalidArgument('the type', type, 'an entity type')))
    this.#machine = null
    this.#waiting = []
    const failed = (error: unknown) => {
      this.#reload()
      shard.confirmOwnership(() => respond(failureOf(error)))
    }
    const done = ({ tail }: StoredEntity) => {
      const createdRevision = tail?.snapshot.createdRevision ?? null
      const isRecreated = createdRevision !== null && createdRevision > revision
      try {
        if (createdRevision !== null && !isRecreated) {
          // Without its state, the entity can also be deleted by a lower version than the one that has stored it.
          const empty = withoutState(tail!)
          const machine = this.#machineAt({ ...empty, snapshot: { ...empty.snapshot, schemaVersion: 1 } })
          this.#record(
            machine,
            this.runUserCode(() => machine.step((ctx) => ctx.delete(), shard.nowMs())),
          )
        }
      } catch (error) {
        return failed(error)
      }
      if (isRecreated) this.#reload()
      else this.#setSuspension(null)
      shard.commits.afterCommit(() => respond({ type: 'outcomes', outcomes: [encode({})] }))
    }
    shard.commits.afterCommit(() => shard.read(() => readEntity(shard.host.ports.db, this.key), { done, failed }))
  }

  /**
   * Replaces the state with the one that the current reducers compute from the events. Other requests wait meanwhile.
   * Like a deletion, this works from the stored log.
   */
  #rebuild({ type, from, dryRun }: RebuildRequest, respond: Respond): void {
    const { shard, key } = this
    const { db, limits } = shard.host.ports
    if (shard.definition.category !== 'entity')
      return respond(failure(invalidArgument('the type', type, 'an entity type')))
    const finish = this.#holdRequests(respond)
    const compute = async () => {
      const { tail } = await readEntity(db, key)
      if (!entityExists(tail)) throw new HoldfastError('NOT_FOUND', `${entityName(key)} does not exist`)
      const deps = { db, key, load: this.#machineAt.bind(this), runUserCode: this.runUserCode.bind(this) }
      return { tail: tail!, state: await rebuildState(deps, tail!, from) }
    }
    const done = ({ tail, state }: { tail: LogTail; state: unknown }) => {
      try {
        const machine = this.#machineAt(withoutState(tail))
        const step = replaceState(machine, state, shard.nowMs())
        const reply = { revision: dryRun ? tail.revision : step.revision, state }
        const outcome = encodeChecked('the state', { reply }, limits)
        if (!dryRun) this.#record(machine, step)
        finish({ type: 'outcomes', outcomes: [outcome] })
      } catch (error) {
        finish(failureOf(error))
      }
    }
    shard.commits.afterCommit(() => shard.read(compute, { done, failed: (error) => finish(failureOf(error)) }))
  }

  /** Unloads the entity, so that other requests wait. The returned function loads it again, and sends the reply. */
  #holdRequests(respond: Respond): (reply: HostReply) => void {
    this.#machine = null
    this.#waiting = []
    return (reply) => {
      this.#reload()
      this.shard.afterConfirmedCommit(() => respond(reply))
    }
  }

  /** Commits an earlier state. Like a rebuild, this works from the stored log, and other requests wait meanwhile. */
  #restore(request: RestoreRequest, respond: Respond): void {
    const { shard } = this
    if (shard.definition.category !== 'entity')
      return respond(failure(invalidArgument('the type', request.type, 'an entity type')))
    const finish = this.#holdRequests(respond)
    const failed = (error: unknown) => finish(failureOf(error))
    const done = (log: CurrentLog) => {
      const deps = { shard, load: this.#machineAt.bind(this), record: this.#record.bind(this) }
      try {
        finish({ type: 'outcomes', outcomes: [encode({ reply: restoreImage(deps, log, request) })] })
      } catch (error) {
        failed(error)
      }
    }
    shard.commits.afterCommit(() => shard.read(() => readCurrentLog(shard.host.ports.db, this.key), { done, failed }))
  }

  #respondWithLoadFailure(respond: Respond): void {
    const loadFailure = this.#loadFailure!
    this.shard.confirmOwnership(() => respond(loadFailure))
  }

  #discardMessages(machine: EntityMachine, request: DiscardMessagesRequest, respond: Respond): void {
    const { type, receiverType, receiverId, revision } = request
    // Other senders would wait forever for the replies.
    if (machine.definition.category !== 'entity' && machine.definition.category !== 'consumer')
      return respond(failure(invalidArgument('the type', type, 'an entity type or a consumer')))
    const matches = (message: PendingMessage) =>
      message.type === receiverType && message.to === (receiverId ?? message.to) && message.revision <= revision
    const messages = [...machine.pending.messages.values()].filter(matches).slice(0, DISCARDS_MAX)
    for (const message of messages)
      this.#record(
        machine,
        this.runUserCode(() => discardMessage(machine, message, this.shard.nowMs())),
      )
    this.#outbox?.prune(machine.pending)
    const outcomes = [encode({ reply: messages.length })]
    this.shard.afterConfirmedCommit(() => respond({ type: 'outcomes', outcomes }))
  }

  /** Returns the error instead of throwing it if `action` is refused by a `SendGate`. */
  #unlessFull<T>(machine: EntityMachine, action: () => T): T | ReceiverFullError {
    try {
      return action()
    } catch (error) {
      if (!(error instanceof ReceiverFullError)) throw error
      if (machine.isStale) this.#reload()
      return error
    }
  }

  /** Tells the caller to retry once the receiver has caught up, or to give up if the receiver is not catching up. */
  #refuse(machine: EntityMachine, call: Call, receiver: Receiver, respond: Respond): void {
    const nowMs = this.shard.nowMs()
    this.#backpressure!.onCallRefused(machine, call, nowMs)
    const reply = outboxFull(machine, receiver)
    const isStalled = this.#outbox?.isStalled(machine.pending, receiver, nowMs)
    this.shard.afterConfirmedCommit(() => respond(isStalled ? { ...reply, failsFirstCall: true } : reply))
  }

  #call(request: CallBatch): void {
    const { calls, respond, found, senderOutboxBytes } = request
    const machine = this.#machine
    if (machine === null) return this.#respondWithLoadFailure(respond)
    const { limits } = machine
    const recent = this.#recent!
    const nowMs = this.shard.nowMs()
    if (calls.some(({ issuedAt }) => limits.exceeds('callTimeAheadMsMax', issuedAt - nowMs))) {
      return respond(unavailable("the call's timestamp is ahead of the host's estimate of the cluster time"))
    }
    if (calls.some(({ issuedAt }) => this.shard.isBeforeClaim(issuedAt))) this.hasCallFromBeforeClaim = true
    const { tombstonedAt } = this.shard.fence.summary
    if (this.#tombstoneMs === null && calls.some((call) => mayPrecedeLog(machine, call, tombstonedAt)))
      return this.#readTombstone(request)
    if (this.#isErasedSinceFreeze === null && frozenCountsOf(this.shard)) return this.#readErasedSinceFreeze(request)
    const deferral = calls[0] && this.shard.driver?.deferralOf?.(machine, calls[0])
    if (deferral) return this.shard.confirmOwnership(() => respond(deferral))
    if (this.shard.driver?.maybeHold?.(this, request, () => this.#resume(request))) return
    // Messages are retried without end, so each retry of a refused one must not cost a search of the log.
    const mayHaveRun = ({ id }: Call) => this.#backpressure?.refusedCalls.has(id) !== true
    const needsReceipt =
      found === null &&
      calls.some((call) => mayHaveRun(call) && call.receipt === 'keep' && this.#mayBeErased(machine, call))
    // This check is repeated after a search, because another attempt of the same call may have run meanwhile.
    if (needsReceipt || calls.some((call) => mayHaveRun(call) && needsSearch(call, request, recent))) {
      return this.#searches === null ? this.#search([request]) : void this.#searches.push(request)
    }
    const outcomes: Uint8Array[] = []
    const { load, slice } = this.shard.host
    let bytes = -load.bytes
    for (const call of calls) {
      const isTooOld = this.#mayBeErased(machine, call) || request.expired?.has(call.id) === true
      const known =
        found?.get(call.id) ?? (isTooOld && !call.receipt ? { outcome: tooOldOutcome(this.key) } : undefined)
      // A request may contain one idempotency key twice.
      if (known === undefined && outcomes.length > 0 && recent.has(call.id)) break
      if (known === undefined && slice.isUsedUp()) break
      if (outcomes.length > 0 && this.shard.driver?.deferralOf?.(machine, call)) break
      const gate = this.#backpressure?.gateForCall(machine, call, senderOutboxBytes)
      const outcome =
        known === undefined
          ? this.#unlessFull(machine, () => this.#run(machine, call, nowMs, isTooOld, gate))
          : repeatedOutcome(call, known)
      if (outcome instanceof ReceiverFullError) {
        if (outcomes.length === 0) return this.#refuse(machine, call, outcome.receiver, respond)
        break
      }
      outcomes.push(outcome)
      // The call may have created the entity, whose watchers must be present before the next call runs.
      this.presence?.runDueHandlers()
      bytes += outcomes.at(-1)!.length
      if (this.#machine === null || limits.exceeds('messageBytesTarget', bytes + load.bytes)) break
    }
    if (outcomes.length === 0) return respond(overloaded(machine.definition.type))
    this.shard.commits.afterCommit(() => respond({ type: 'outcomes', outcomes }))
  }

  #resume(request: CallBatch): void {
    if (this.shard.activations.get(this.key.id) === this) this.whenLoaded(() => this.#call(request))
    else request.respond(unavailable('the entity was evicted while the call was waiting'))
  }

  /** Returns whether the call may have run on an earlier entity with the same id, which has since been erased. */
  #mayBeErased(machine: EntityMachine, call: Call): boolean {
    return mayPrecedeLog(machine, call, Math.max(this.shard.fence.summary.erasedAt, this.#tombstoneMs ?? 0))
  }

  #readTombstone(request: CallBatch): void {
    this.shard.read(() => readTombstoneMs(this.shard.host.ports.db, this.key), {
      done: (ms) => {
        this.#tombstoneMs ??= ms
        this.#resume(request)
      },
      failed: (error) => request.respond(failureOf(error)),
    })
  }

  #readErasedSinceFreeze(request: CallBatch): void {
    this.shard.read(() => wasErasedSinceFreeze(this.shard, this.key.id), {
      done: (isErased) => {
        this.#isErasedSinceFreeze ??= isErased
        this.#resume(request)
      },
      failed: (error) => request.respond(failureOf(error)),
    })
  }

  #run(machine: EntityMachine, call: Call, nowMs: number, isExpired: boolean, gate?: SendGate): Uint8Array {
    if (call.receipt === 'release') {
      this.shard.commits.add([receiptRow(this.key, String(decodeArguments(call.args)[0]), null)])
      return encode({})
    }
    // This is not committed, because the log belongs to another caller's run.
    const misdirected =
      call.expectedRun && machine.definition.checkExpectedRun?.(machine.state, this.key.id, call.expectedRun)
    if (misdirected) return encode(misdirected)
    const { cpuQuotas } = this.shard.host
    const accounts = cpuAccountsOf(call.caller, call.visitor)
    const throttled = cpuQuotas.maybeRefuse(accounts)
    // This is not committed, so that a retry with the same idempotency key can succeed.
    if (throttled !== null) return encode(throttled)
    const frozen = this.#isErasedSinceFreeze === false ? frozenCountsOf(this.shard) : undefined
    machine.erasedRuns = frozen ?? this.shard.fence.summary.erasedRuns
    const handler = `the command ${call.name}`
    const timeLimit = this.timeLimitOf(handler)
    const invocation = { handler, input: call.args, timeLimit }
    const { tracer } = this.shard.host.ports
    const span = tracer && startCommandSpan(tracer, this.key, call)
    // The expiry is committed like any rejection, so that no other delivery of the call can still run.
    const refusal = isExpired ? new RejectedError(MESSAGE_EXPIRED) : this.#refusalOf(invocation)
    const run = () =>
      machine.withGate(gate, () =>
        machine.call(withTraceparent(call, span?.traceparent), nowMs, argsHashOf(call), { refusal, timeLimit }),
      )
    const { step, outcome, failure } = cpuQuotas.meter(accounts, () =>
      this.runUserCode(span ? () => span.run(run) : run, invocation),
    )
    const result = failure !== null ? 'failed' : 'rejected' in step.commit.outcome! ? 'rejected' : 'ok'
    this.shard.host.ports.metrics?.onCall(machine.definition.type, result)
    this.#recent!.add(call.id)
    this.#backpressure?.refusedCalls.delete(call.id)
    if (call.receipt === 'keep' && !isExpired) step.rows.push(receiptRow(this.key, call.id, outcome))
    if (hasRecord(call)) step.rows.push(...recordRows(machine, step.commit, outcome))
    this.#record(machine, step, accounts)
    if (span) this.shard.commits.afterCommit(() => span.end({ 'holdfast.outcome': result }, failure?.message))
    if (failure !== null && failure.code !== 'INVALID_ARGUMENT') this.#logError(failure)
    if (machine.isStale) this.#reload()
    return outcome
  }

  /**
   * Searches the log for earlier attempts of these calls. Requests that need a search while one is running share the
   * next one. Other calls are not blocked.
   */
  #search(requests: readonly CallBatch[]): void {
    const { shard } = this
    this.#searches = []
    const finish = (each: (request: CallBatch) => void) => {
      for (const request of requests) each(request)
      const next = this.#searches!
      this.#searches = null
      if (next.length > 0) this.#search(next)
    }
    shard.commits.afterCommit(() => {
      shard.read(() => findEarlierCalls(shard.host.ports, this.key, this.committed, requests), {
        done: () => finish((request) => this.whenLoaded(() => this.#call(request))),
        failed: (error) => finish(({ respond }) => respond(failureOf(error))),
      })
    })
  }

  #query(machine: EntityMachine, request: QueryRequest, respond: Respond): void {
    const { type, isStale } = request
    const { revision, limits } = machine
    const { load, slice, cpuQuotas } = this.shard.host
    if (limits.exceeds('hostBytesMax', load.viewBytes) || slice.isUsedUp()) return respond(overloaded(type))
    const accounts = cpuAccountsOf(request.caller, request.visitor)
    const evaluate = () => this.#runView(request, (call) => machine.view(call))
    const result = cpuQuotas.maybeRefuse(accounts) ?? cpuQuotas.meter(accounts, evaluate)
    const outcome = result instanceof Uint8Array ? result : encode(result)
    this.shard.trackViewBytes(outcome.length)
    const send = () => {
      this.shard.trackViewBytes(-outcome.length)
      respond({ type: 'outcomes', outcomes: [outcome] })
    }
    const answer = () => (revision <= this.committed ? send() : this.shard.commits.afterCommit(send))
    if (isStale) answer()
    else this.shard.confirmOwnership(answer)
  }

  async #stateAt(revision: number | null): Promise<HostReply> {
    const { db, limits } = this.shard.host.ports
    let { tail } = await readTail(db, this.key)
    const last = tail?.revision ?? 0
    if (revision !== null && revision > last)
      throw invalidArgument('revision', revision, `at most ${last}, the latest revision of ${entityName(this.key)}`)
    if (revision !== null && revision < last) tail = (await readTail(db, this.key, revision)).tail
    if (tail === null && revision !== null && revision > 0) throw trimmedError(this.key, revision)
    try {
      const reply = { revision: revision ?? last, state: this.#machineAt(tail).state }
      return { type: 'outcomes', outcomes: [encodeChecked('the state', { reply }, limits)] }
    } catch (error) {
      // A thrown SUSPENDED would be retried like a failed read.
      return failureOf(error)
    }
  }

  /** Takes a step for a timer, a tick, a message outcome or the driver. Returns false if the handler fails. */
  #tryStep(
    machine: EntityMachine,
    takeStep: () => Step | null,
    invocation?: Invocation,
    onUserError?: (error: HoldfastError) => void,
  ): boolean {
    try {
      const refusal = invocation && this.#refusalOf(invocation)
      if (refusal) throw refusal
      const step = this.runUserCode(takeStep, invocation)
      if (step !== null) this.#record(machine, step)
      this.#handlerFailures = 0
      return true
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      this.#logError(error)
      if (machine.definition.category === 'entity') onUserError?.(error)
      else this.#onBuiltInFailure(machine, error)
      if (machine.isStale && this.#machine !== null) this.#reload()
      return false
    }
  }

  #onBuiltInFailure(machine: EntityMachine, error: HoldfastError): void {
    const { shard } = this
    this.#pausedUntilMs = shard.nowMs() + backoffMs(shard.host.ports.random, this.#handlerFailures, HANDLER_BACKOFF)
    shard.setAlarm(this.key.id, this.#pausedUntilMs)
    const failures = ++this.#handlerFailures
    if (machine.limits.exceeds('failuresMax', failures + 1)) {
      this.shard.host.ports.logger.log(
        'error',
        `${entityName(this.key)} is suspended after ${failures} failures in a row`,
      )
      this.#setSuspension({ reason: `${failures} failures in a row, the last: ${error.message}`.toWellFormed() })
    }
  }

  #setSuspension(suspension: Suspension | null): void {
    this.#timerRetries = null
    this.presence?.retryNow()
    this.#live?.retryNow()
    this.#handlerFailures = 0
    this.#pausedUntilMs = 0
    this.shard.commits.add(suspensionRows(this.key, suspension))
    this.#reload()
  }

  #record(machine: EntityMachine, step: Step, author = NO_ACCOUNTS): void {
    const { shard } = this
    const { revision, commit, deadLetter } = step
    if (commit.sends !== undefined) this.#backpressure ??= new Backpressure()
    this.usedMs = Number.POSITIVE_INFINITY
    shard.driver?.beforeCommit?.(this, step)
    this.#entries.addTo(step, machine)
    shard.commits.addStep(step)
    shard.failures.onProgress(this.key.id, machine.pending)
    shard.commits.afterCommit(() => {
      this.committed = revision
      shard.justCommitted.add(this)
      if (deadLetter !== undefined) this.#logDeadLetter(deadLetter)
      if (shard.definition.warningOf !== undefined) this.#logWarnings(step)
    })
    this.#events?.record(step)
    this.#views?.record(machine, step, author)
    if (commit.deleted) this.#live?.onDeleted(revision)
    this.#live?.followPresence()
    if (!machine.isStale) shard.driver?.onChange(this, step)
  }

  #logWarnings({ commit }: Step): void {
    const { category, type } = this.shard.definition
    const fields = category === 'workflow' ? { workflow: type, runId: this.key.id } : {}
    for (const [event, data] of commit.events ?? []) {
      const warning = this.shard.definition.warningOf?.(event, data, this.key.id)
      if (warning !== undefined) this.shard.host.ports.logger.log('warn', warning, fields)
    }
  }

  #logDeadLetter({ message: { id, name, type, to }, code, reason }: DeadLetterMessage): void {
    const [app, senderType] = this.key.shard
    const what = `the message ${id} (${name} to ${type}/${to}) was dead-lettered: ${reason}`
    const isLate = code === 'FINISHED' && this.shard.definition.category === 'entity'
    const advice = isLate ? ` If the run may end first, ignore this code in the onRejected of ${senderType}.` : ''
    const command = `holdfast dead-letter list ${senderType} --app ${app}`
    this.shard.host.ports.logger.log('warn', `${what}.${advice} See: ${command}`)
  }

  #logError(error: HoldfastError): void {
    let { cause } = error
    while (cause instanceof HoldfastError && cause.cause !== undefined) cause = cause.cause
    this.shard.host.ports.logger.log('error', error.message, { error: cause })
  }
}
