import type { Definition } from '../../entity/definition.js'
import { messageOf } from '../../entity/outcome.js'
import { type EntityKey, type GroupKey, keys, type RowKey } from '../../entity/rows.js'
import { rethrowOutdated } from '../log.js'
import { overloaded, type Reply, type Request, type Respond, requestBytes, unavailable } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Router } from '../routing/router.js'
import { persist } from '../timing.js'
import { Commits } from './commits.js'
import type { Confirmations } from './confirmations.js'
import type { Driver } from './driver.js'
import { Fence } from './fence.js'
import type { Memory } from './memory.js'
import { type Load, Resident } from './resident.js'
import type { TimeSlice } from './time-slice.js'

/** What a group needs from its host. */
export interface GroupHost {
  readonly ports: AppPorts
  readonly router: Router
  /** What waits in all groups together. */
  readonly load: { bytes: number; watchers: number; viewBytes: number; reads: number }
  readonly slice: TimeSlice
  readonly memory: Memory
  readonly confirmations: Confirmations
  driverOf(group: Group): Driver | null
  trimSoon(entity: EntityKey, beforeMs: number): void
  /** The claim has ended; `error` is null if it was released. */
  onEnded(group: Group, error: unknown): void
}

/** One claim of a group on this host, with the entities that it has in memory. If it ends, all of that is dropped. */
export class Group {
  readonly host: GroupHost
  readonly definition: Definition
  readonly key: GroupKey
  readonly fence: Fence
  readonly commits: Commits
  readonly driver: Driver | null
  readonly residents = new Map<string, Resident>()
  /** Entities take steps only while it is 'owned'. */
  phase: 'claiming' | 'owned' | 'releasing' | 'ended' = 'claiming'
  /** Entities with a step in the batch that was just committed. */
  justCommitted = new Set<Resident>()
  /** Open requests, and the free places among them. The discarded tables of a Set would keep them from dying young. */
  readonly #open: (Respond | null)[] = []
  readonly #free: number[] = []
  readonly #alarms = new Map<string, { readonly atMs: number; readonly cancel: () => void }>()
  /** Entities whose alarm has come, and that are not in memory. They are loaded one by one, beside callers' reads. */
  readonly #sleepers = new Set<string>()
  readonly #reads: (() => void)[] = []
  /** Loads that only watchers wait for, by id. They come last: nothing has happened to those entities. */
  readonly #idleLoads = new Map<string, () => void>()
  /** Every entity that is stored but not in memory was created by this time. */
  #coldUntilMs = Number.POSITIVE_INFINITY
  #readsOpen = 0
  #isWaking = false
  #calls = 0
  #viewBytes = 0
  #cancelClaim = () => {}

  constructor(host: GroupHost, definition: Definition, key: GroupKey, by: string) {
    this.host = host
    this.definition = definition
    this.key = key
    this.fence = new Fence(host.ports, key, { by, shape: definition.shape })
    this.commits = new Commits(host.ports, this.fence, host.load, {
      onError: this.end,
      onCommitted: () => {
        for (const resident of this.justCommitted) if (this.phase !== 'ended') resident.onCommitted()
        this.justCommitted = new Set()
      },
    })
    this.driver = host.driverOf(this)
  }

  claim(inMs: number): void {
    const claim = async () => {
      await this.fence.claim()
      await this.host.confirmations.announceClaim()
      if (this.phase !== 'claiming') return
      this.phase = 'owned'
      this.#coldUntilMs = this.fence.summary.at
      this.#startReads()
      this.readWakeRows()
      this.driver?.start()
    }
    this.#cancelClaim = this.host.ports.clock.setTimer(inMs, () => void claim().catch(this.end))
  }

  serve(request: Request, respond: Respond): void {
    const { load, ports } = this.host
    if (this.phase === 'releasing') return respond(unavailable('the group is moving to another host'))
    const bytes = requestBytes(request)
    const watchers = request.op === 'poll' || request.op === 'result' ? 1 : 0
    const calls = request.op === 'calls' ? request.calls.length : 1 - watchers
    const isFull =
      watchers > 0
        ? ports.limits.exceeds('watchersMax', load.watchers + 1)
        : this.#calls > 0 && ports.limits.exceeds('groupCallsMax', this.#calls + calls)
    if (isFull || ports.limits.exceeds('hostBytesMax', load.bytes)) return respond(overloaded(request.kind))
    if (this.driver?.isOverloadedBy?.(request)) return respond(overloaded(request.kind))
    const place = this.#free.pop() ?? this.#open.length
    const respondOnce = (reply: Reply) => {
      if (this.#open[place] !== respondOnce) return
      this.#open[place] = null
      this.#free.push(place)
      this.#calls -= calls
      load.watchers -= watchers
      load.bytes -= bytes
      respond(reply)
    }
    this.#open[place] = respondOnce
    this.#calls += calls
    load.watchers += watchers
    load.bytes += bytes
    try {
      this.resident(request.id, this.#loadFor(request)).serve(request, respondOnce)
    } catch (error) {
      this.end(error)
    }
  }

  /** Counts the answer to a query while it waits; a negative number takes it back. */
  holdView(bytes: number): void {
    this.#viewBytes += bytes
    this.host.load.viewBytes += bytes
  }

  /** Calls `action` once the store has shown that memory was still the truth at some moment after this call. */
  confirm(action: () => void): void {
    if (this.commits.isGathering) this.commits.afterAll(action)
    else this.host.confirmations.confirm(this, action)
  }

  /** `confirm`, and besides all steps so far are committed. */
  settled(action: () => void): void {
    if (this.commits.isGathering) this.commits.afterAll(action)
    else this.confirm(() => this.commits.afterAll(action))
  }

  /**
   * Reads from the store, a few reads at a time, and only once the claim is acknowledged: until then the previous owner
   * may add commits. No callback is called once the group is no longer owned.
   */
  read<T>(
    read: () => Promise<T>,
    then: { done(value: T): void; failed(error: unknown): void },
    idleLoadOf?: string,
  ): void {
    const isOwned = () => this.phase === 'owned'
    const finish = (action: () => void) => {
      this.#readsOpen--
      this.host.load.reads--
      this.#startReads()
      if (isOwned()) action()
    }
    const start = () => {
      persist(this.host.ports, isOwned, () => read().catch(rethrowOutdated))
        .then(
          (value) => finish(() => then.done(value)),
          (error) => finish(() => then.failed(error)),
        )
        .catch(this.end)
    }
    if (idleLoadOf === undefined) this.#reads.push(start)
    else this.#idleLoads.set(idleLoadOf, start)
    this.#startReads()
  }

  /** `read` as a promise, which never settles once the group is no longer owned. */
  fetch<T>(read: () => Promise<T>): Promise<T> {
    return new Promise((done, failed) => this.read(read, { done, failed }))
  }

  /** Resolves once the entity is loaded; never, if the group is no longer owned. */
  load(id: string): Promise<Resident> {
    return new Promise((resolve) => {
      const resident = this.phase === 'owned' ? this.resident(id) : null
      resident?.whenLoaded(() => resolve(resident))
    })
  }

  /** The entity has to be idle. */
  evict({ key, machine }: Resident, createdByMs = machine?.created ?? this.fence.summary.at): void {
    this.residents.delete(key.id)
    this.#coldUntilMs = Math.max(this.#coldUntilMs, createdByMs)
  }

  /** Sets alarms for the entities that may owe something before the next call of this. */
  readWakeRows(): void {
    const read = async () => {
      for await (const { ms, id } of wakeRows(this.host, this.key)) {
        if (this.phase !== 'owned') return
        this.wakeAt(id, ms)
      }
    }
    this.read(read, { done() {}, failed: this.end })
  }

  /** Has the entity look at what it owes at this cluster time or earlier. Far times are left to its wake row. */
  wakeAt(id: string, atMs: number): void {
    const { clock, limits } = this.host.ports
    const known = this.#alarms.get(id)
    if (this.phase !== 'owned' || (known !== undefined && known.atMs <= atMs)) return
    const inMs = atMs - this.nowMs()
    if (inMs > 2 * limits.wakePeriodMs) return limits.met('wakePeriodMs')
    known?.cancel()
    const cancel = clock.setTimer(Math.max(1, inMs), () => {
      this.#alarms.delete(id)
      try {
        const resident = this.residents.get(id)
        if (resident !== undefined) return resident.attend()
        this.#sleepers.add(id)
        this.#wakeNext()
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
    this.commits.afterAll(() => this.end(null))
  }

  /** Sends all callers on. The next owner finds their calls in the log, or runs them. */
  readonly end = (error: unknown): void => {
    if (this.phase === 'ended') return
    const mayHaveRun = error !== null && this.phase !== 'claiming'
    this.phase = 'ended'
    this.fence.isOver = true
    this.#cancelClaim()
    this.commits.discard()
    this.driver?.stop()
    this.holdView(-this.#viewBytes)
    for (const { cancel } of this.#alarms.values()) cancel()
    this.host.onEnded(this, error)
    const reply = unavailable(error === null ? 'the group has moved to another host' : messageOf(error))
    for (const respond of this.#open) respond?.(mayHaveRun ? { ...reply, mayHaveRun } : reply)
  }

  /** The entity, which may have yet to be loaded. */
  resident(id: string, load: Load = 'soon'): Resident {
    if (load !== 'last' && this.#idleLoads.size > 0) this.#hurry(id)
    let resident = this.residents.get(id)
    if (resident === undefined) {
      resident = new Resident(this, id, load)
      this.residents.set(id, resident)
      this.host.memory.grow(1, 0)
    }
    return resident
  }

  /** If a copy of a first call has run, it has created the entity, no earlier than its `since`. */
  #loadFor(request: Request): Load {
    if (request.op === 'poll') return 'last'
    const call = request.op === 'calls' ? request.calls[0] : undefined
    return call?.isFirst && call.since > this.#coldUntilMs ? 'none' : 'soon'
  }

  #hurry(id: string): void {
    const start = this.#idleLoads.get(id)
    if (this.#idleLoads.delete(id)) this.#reads.push(start!)
  }

  /** Each group may always have one read open, so that a range without a leader holds up only its own. */
  #startReads(): void {
    const { load, ports } = this.host
    while (this.phase === 'owned' && this.#reads.length + this.#idleLoads.size > 0) {
      // The more a group has, the more it leaves to the others.
      if (this.#readsOpen > 0 && ports.limits.exceeds('logReadsMax', load.reads + 4 * this.#readsOpen)) return
      if (this.#reads.length === 0) this.#hurry(this.#idleLoads.keys().next().value!)
      this.#readsOpen++
      load.reads++
      this.#reads.shift()!()
    }
  }

  /** An entity looks at what it owes whenever it was loaded. */
  #wakeNext(): void {
    for (const id of this.#sleepers) {
      if (this.#isWaking) return
      this.#sleepers.delete(id)
      if (this.residents.has(id)) continue
      this.#isWaking = true
      this.resident(id).whenLoaded(() => {
        this.#isWaking = false
        this.#wakeNext()
      })
    }
  }
}

/** The wake rows of a group up to two periods ahead, earliest first. */
export async function* wakeRows(
  { ports, router }: GroupHost,
  group: GroupKey,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<{ ms: number; id: string }> {
  const end = keys.index(group, 'wake', router.directory.nowMs() + 2 * ports.limits.wakePeriodMs)
  for await (const { key } of ports.db.scan({ start: keys.index(group, 'wake'), end, limit, keysOnly: true })) {
    const [, , ms, id] = key as RowKey
    yield { ms: ms as number, id: id as string }
  }
}
