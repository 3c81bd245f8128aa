import type { EntityDefinition } from '../../entity/definition.js'
import { messageOf } from '../../entity/outcome.js'
import { type EntityKey, type ShardKey, keys, type RowKey } from '../../entity/rows.js'
import { rethrowExpiredScan } from '../log.js'
import { overloaded, type HostReply, type HostRequest, type Respond, requestBytes, unavailable } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Router } from '../routing/router.js'
import { retryTransient } from '../timing.js'
import { CommitBatcher } from './commit-batcher.js'
import type { OwnershipChecker } from './ownership-checker.js'
import type { ShardDriver } from './driver.js'
import { Fence } from './fence.js'
import type { MemoryManager } from './memory.js'
import { type LoadPriority, Activation } from './activation.js'
import type { TimeSlice } from './time-slice.js'

/** What a group needs from its host. */
export interface ShardHost {
  readonly ports: AppPorts
  readonly router: Router
  /** What waits in all groups together. */
  readonly load: { bytes: number; watchers: number; viewBytes: number; reads: number }
  readonly slice: TimeSlice
  readonly memory: MemoryManager
  readonly ownership: OwnershipChecker
  createDriver(shard: Shard): ShardDriver | null
  trimSoon(entity: EntityKey, beforeMs: number): void
  /** The claim has ended; `error` is null if it was released. */
  onEnded(shard: Shard, error: unknown): void
}

/** One claim of a group on this host, with the entities that it has in memory. If it ends, all of that is dropped. */
export class Shard {
  readonly host: ShardHost
  readonly definition: EntityDefinition
  readonly key: ShardKey
  readonly fence: Fence
  readonly commits: CommitBatcher
  readonly driver: ShardDriver | null
  readonly activations = new Map<string, Activation>()
  /** Entities take steps only while it is 'owned'. */
  phase: 'claiming' | 'owned' | 'releasing' | 'ended' = 'claiming'
  /** Entities with a step in the batch that was just committed. */
  justCommitted = new Set<Activation>()
  /** Open requests, and the free places among them. The discarded tables of a Set would keep them from dying young. */
  readonly #responders: (Respond | null)[] = []
  readonly #freeSlots: number[] = []
  readonly #alarms = new Map<string, { readonly atMs: number; readonly cancel: () => void }>()
  /** Entities whose alarm has come, and that are not in memory. They are loaded one by one, beside callers' reads. */
  readonly #dueEntities = new Set<string>()
  readonly #reads: (() => void)[] = []
  /** Loads that only watchers wait for, by id. They come last: nothing has happened to those entities. */
  readonly #watcherLoads = new Map<string, () => void>()
  /** Every entity that is stored but not in memory was created by this time. */
  #unloadedCreatedByMs = Number.POSITIVE_INFINITY
  #readsInFlight = 0
  #isLoadingDueEntity = false
  #calls = 0
  #viewBytes = 0
  #cancelClaim = () => {}

  constructor(host: ShardHost, definition: EntityDefinition, key: ShardKey, claimId: string) {
    this.host = host
    this.definition = definition
    this.key = key
    this.fence = new Fence(host.ports, key, { claimId, schemaVersion: definition.schemaVersion })
    this.commits = new CommitBatcher(host.ports, this.fence, host.load, {
      onError: this.end,
      onCommitted: () => {
        for (const activation of this.justCommitted) if (this.phase !== 'ended') activation.onCommitted()
        this.justCommitted = new Set()
      },
    })
    this.driver = host.createDriver(this)
  }

  claim(delayMs: number): void {
    const claim = async () => {
      await this.fence.claim()
      await this.host.ownership.announceClaim()
      if (this.phase !== 'claiming') return
      this.phase = 'owned'
      this.#unloadedCreatedByMs = this.fence.summary.lastCommitAt
      this.#startReads()
      this.scheduleFromTimerIndex()
      this.driver?.start()
    }
    this.#cancelClaim = this.host.ports.clock.setTimer(delayMs, () => void claim().catch(this.end))
  }

  serve(request: HostRequest, respond: Respond): void {
    const { load, ports } = this.host
    if (this.phase === 'releasing') return respond(unavailable('the group is moving to another host'))
    const bytes = requestBytes(request)
    const watchers = request.op === 'poll' || request.op === 'result' ? 1 : 0
    const calls = request.op === 'calls' ? request.calls.length : 1 - watchers
    const isFull =
      watchers > 0
        ? ports.limits.exceeds('watchersMax', load.watchers + 1)
        : this.#calls > 0 && ports.limits.exceeds('shardCallsMax', this.#calls + calls)
    if (isFull || ports.limits.exceeds('hostBytesMax', load.bytes)) return respond(overloaded(request.type))
    if (this.driver?.isOverloadedBy?.(request)) return respond(overloaded(request.type))
    const slot = this.#freeSlots.pop() ?? this.#responders.length
    const respondOnce = (reply: HostReply) => {
      if (this.#responders[slot] !== respondOnce) return
      this.#responders[slot] = null
      this.#freeSlots.push(slot)
      this.#calls -= calls
      load.watchers -= watchers
      load.bytes -= bytes
      respond(reply)
    }
    this.#responders[slot] = respondOnce
    this.#calls += calls
    load.watchers += watchers
    load.bytes += bytes
    try {
      this.activation(request.id, this.#loadPriorityFor(request)).serve(request, respondOnce)
    } catch (error) {
      this.end(error)
    }
  }

  /** Counts the answer to a query while it waits; a negative number takes it back. */
  trackViewBytes(bytes: number): void {
    this.#viewBytes += bytes
    this.host.load.viewBytes += bytes
  }

  /** Calls `action` once the store has shown that memory was still the truth at some moment after this call. */
  confirmOwnership(action: () => void): void {
    if (this.commits.hasQueuedBatch) this.commits.afterCommit(action)
    else this.host.ownership.confirm(this, action)
  }

  /** `confirm`, and besides all steps so far are committed. */
  afterConfirmedCommit(action: () => void): void {
    if (this.commits.hasQueuedBatch) this.commits.afterCommit(action)
    else this.confirmOwnership(() => this.commits.afterCommit(action))
  }

  /**
   * Reads from the store, a few reads at a time, and only once the claim is acknowledged: until then the previous owner
   * may add commits. No callback is called once the group is no longer owned.
   */
  read<T>(
    read: () => Promise<T>,
    callbacks: { done(value: T): void; failed(error: unknown): void },
    watcherLoadOf?: string,
  ): void {
    const isOwned = () => this.phase === 'owned'
    const finish = (action: () => void) => {
      this.#readsInFlight--
      this.host.load.reads--
      this.#startReads()
      if (isOwned()) action()
    }
    const start = () => {
      retryTransient(this.host.ports, isOwned, () => read().catch(rethrowExpiredScan))
        .then(
          (value) => finish(() => callbacks.done(value)),
          (error) => finish(() => callbacks.failed(error)),
        )
        .catch(this.end)
    }
    if (watcherLoadOf === undefined) this.#reads.push(start)
    else this.#watcherLoads.set(watcherLoadOf, start)
    this.#startReads()
  }

  /** `read` as a promise, which never settles once the group is no longer owned. */
  fetch<T>(read: () => Promise<T>): Promise<T> {
    return new Promise((done, failed) => this.read(read, { done, failed }))
  }

  /** Resolves once the entity is loaded; never, if the group is no longer owned. */
  load(id: string): Promise<Activation> {
    return new Promise((resolve) => {
      const activation = this.phase === 'owned' ? this.activation(id) : null
      activation?.whenLoaded(() => resolve(activation))
    })
  }

  /** The entity has to be idle. */
  evict({ key, machine }: Activation, createdByMs = machine?.createdAt ?? this.fence.summary.lastCommitAt): void {
    this.activations.delete(key.id)
    this.#unloadedCreatedByMs = Math.max(this.#unloadedCreatedByMs, createdByMs)
  }

  /** Sets alarms for the entities that may owe something before the next call of this. */
  scheduleFromTimerIndex(): void {
    const read = async () => {
      for await (const { ms, id } of scanTimerIndex(this.host, this.key)) {
        if (this.phase !== 'owned') return
        this.setAlarm(id, ms)
      }
    }
    this.read(read, { done() {}, failed: this.end })
  }

  /** Has the entity look at what it owes at this cluster time or earlier. Far times are left to its wake row. */
  setAlarm(id: string, atMs: number): void {
    const { clock, limits } = this.host.ports
    const known = this.#alarms.get(id)
    if (this.phase !== 'owned' || (known !== undefined && known.atMs <= atMs)) return
    const delayMs = atMs - this.nowMs()
    if (delayMs > 2 * limits.timerIndexPeriodMs) return limits.onHit('timerIndexPeriodMs')
    known?.cancel()
    const cancel = clock.setTimer(Math.max(1, delayMs), () => {
      this.#alarms.delete(id)
      try {
        const activation = this.activations.get(id)
        if (activation !== undefined) return activation.processPendingWork()
        this.#dueEntities.add(id)
        this.#loadNextDueEntity()
      } catch (error) {
        this.end(error)
      }
    })
    this.#alarms.set(id, { atMs, cancel })
  }

  nowMs(): number {
    return this.host.router.directory.nowMs()
  }

  /** Takes no more steps, answers those taken, and ends. */
  release(): void {
    if (this.phase === 'releasing' || this.phase === 'ended') return
    this.phase = 'releasing'
    this.commits.afterCommit(() => this.end(null))
  }

  /** Sends all callers on. The next owner finds their calls in the log, or runs them. */
  readonly end = (error: unknown): void => {
    if (this.phase === 'ended') return
    const mayHaveRun = error !== null && this.phase !== 'claiming'
    this.phase = 'ended'
    this.fence.hasEnded = true
    this.#cancelClaim()
    this.commits.discard()
    this.driver?.stop()
    this.trackViewBytes(-this.#viewBytes)
    for (const { cancel } of this.#alarms.values()) cancel()
    this.host.onEnded(this, error)
    const reply = unavailable(error === null ? 'the group has moved to another host' : messageOf(error))
    for (const respond of this.#responders) respond?.(mayHaveRun ? { ...reply, mayHaveRun } : reply)
  }

  /** The entity, which may have yet to be loaded. */
  activation(id: string, priority: LoadPriority = 'soon'): Activation {
    if (priority !== 'last' && this.#watcherLoads.size > 0) this.#promoteLoad(id)
    let activation = this.activations.get(id)
    if (activation === undefined) {
      activation = new Activation(this, id, priority)
      this.activations.set(id, activation)
      this.host.memory.grow(1, 0)
    }
    return activation
  }

  /** If a copy of a first call has run, it has created the entity, no earlier than its `since`. */
  #loadPriorityFor(request: HostRequest): LoadPriority {
    if (request.op === 'poll') return 'last'
    const call = request.op === 'calls' ? request.calls[0] : undefined
    return call?.createsEntity && call.issuedAt > this.#unloadedCreatedByMs ? 'none' : 'soon'
  }

  #promoteLoad(id: string): void {
    const start = this.#watcherLoads.get(id)
    if (this.#watcherLoads.delete(id)) this.#reads.push(start!)
  }

  /** Each group may always have one read open, so that a range without a leader holds up only its own. */
  #startReads(): void {
    const { load, ports } = this.host
    while (this.phase === 'owned' && this.#reads.length + this.#watcherLoads.size > 0) {
      // The more a group has, the more it leaves to the others.
      if (this.#readsInFlight > 0 && ports.limits.exceeds('logReadsMax', load.reads + 4 * this.#readsInFlight)) return
      if (this.#reads.length === 0) this.#promoteLoad(this.#watcherLoads.keys().next().value!)
      this.#readsInFlight++
      load.reads++
      this.#reads.shift()!()
    }
  }

  /** An entity looks at what it owes whenever it was loaded. */
  #loadNextDueEntity(): void {
    for (const id of this.#dueEntities) {
      if (this.#isLoadingDueEntity) return
      this.#dueEntities.delete(id)
      if (this.activations.has(id)) continue
      this.#isLoadingDueEntity = true
      this.activation(id).whenLoaded(() => {
        this.#isLoadingDueEntity = false
        this.#loadNextDueEntity()
      })
    }
  }
}

/** The wake rows of a group up to two periods ahead, earliest first. */
export async function* scanTimerIndex(
  { ports, router }: ShardHost,
  shard: ShardKey,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<{ ms: number; id: string }> {
  const end = keys.index(shard, 'timers', router.directory.nowMs() + 2 * ports.limits.timerIndexPeriodMs)
  for await (const { key } of ports.db.scan({ start: keys.index(shard, 'timers'), end, limit, keysOnly: true })) {
    const [, , ms, id] = key as RowKey
    yield { ms: ms as number, id: id as string }
  }
}
