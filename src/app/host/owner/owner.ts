import type { Definition } from '../../entity/definition.js'
import { messageOf } from '../../entity/outcome.js'
import { type EntityKey, type GroupKey, groupNumber, type Head, nameOf } from '../../entity/rows.js'
import { PartDriver } from '../consumers/driver.js'
import { trimLog } from '../log.js'
import { type Request, type Respond, unavailable } from '../messages.js'
import type { AppPorts } from '../ports.js'
import { Link } from '../routing/link.js'
import type { LocalHost, Router } from '../routing/router.js'
import { Dispatcher } from '../runs/dispatcher.js'
import { RunsDriver } from '../runs/driver.js'
import type { Worker } from '../runs/worker.js'
import { backoffMs, coalesced, every } from '../timing.js'
import { Confirmations } from './confirmations.js'
import type { Driver } from './driver.js'
import { Fenced } from './fence.js'
import { Group, type GroupHost, wakeRows } from './group.js'
import { Arrival, Departures } from './handover.js'
import { Memory } from './memory.js'
import { TimeSlice } from './time-slice.js'

/** Hosts that disagree about a group take it from each other ever more slowly. */
const CLAIM_BACKOFF = { firstMs: 100, lastMs: 3_000 }
const LOSS_REMEMBERED_MS = 10_000
const PATROL_RETRY_MS = 500
const PATROL_READS_MAX = 256
const TRIMS_MAX = 4

/** A group of a kind that this host runs, whoever owns it. */
interface Slot {
  readonly definition: Definition
  readonly key: GroupKey
  group: Group | null
  /** Before there is a `group`. */
  arrival: Arrival | null
  /** Claims lost in a row, when the last was, and when the next may be made. */
  losses: number
  lostMs: number
  claimableMs: number
  /** `n` of the head when the group was found to owe nothing in this period. */
  quietAt: number | null
}

/** The groups that this host owns: claims them when a request comes or something is due, and hands them on. */
export class Owner implements LocalHost, GroupHost {
  readonly name: string
  readonly definitions: ReadonlyMap<string, Definition>
  readonly ports: AppPorts
  readonly router: Router
  readonly load = { bytes: 0, watchers: 0, viewBytes: 0, reads: 0 }
  readonly slice: TimeSlice
  readonly groups = new Set<Group>()
  readonly memory: Memory
  readonly confirmations: Confirmations
  readonly worker: Worker
  readonly dispatcher: Dispatcher
  readonly #slots = new Map<string, readonly Slot[]>()
  readonly #departures: Departures
  readonly #onReleased: () => void
  readonly #stops: (() => void)[]
  /** Groups whose heads have to be looked at; `#patrol` takes them. */
  readonly #unchecked = new Set<Slot>()
  readonly #trims = new Map<string, () => Promise<void>>()
  #trimsOpen = 0
  #claims = 0
  #isClosed = false
  #onEmpty = () => {}

  /** `onReleased`: another host should look at a group's wake rows. */
  constructor(
    ports: AppPorts,
    router: Router,
    {
      name,
      definitions,
      worker,
      onReleased,
    }: Pick<LocalHost, 'name' | 'definitions' | 'worker'> & { onReleased(): void },
  ) {
    this.ports = ports
    this.router = router
    this.name = name
    this.definitions = definitions
    this.worker = worker
    this.dispatcher = new Dispatcher(ports, router, worker)
    this.#onReleased = onReleased
    this.confirmations = new Confirmations(ports, router.directory.app)
    this.#departures = new Departures(ports.clock, (group) => this.#hasSuccessor(group))
    this.slice = new TimeSlice(ports.clock)
    this.memory = new Memory(ports, this.groups)
    for (const [kind, definition] of definitions) {
      const slots = Array.from({ length: definition.groups }, (_, number): Slot => {
        const key = [router.directory.app, kind, number] as const
        return { definition, key, group: null, arrival: null, losses: 0, lostMs: 0, claimableMs: 0, quietAt: null }
      })
      this.#slots.set(kind, slots)
    }
    this.#stops = [
      every(ports.clock, ports.limits.recentCallsMs, () => this.memory.sweep()),
      every(ports.clock, ports.limits.wakePeriodMs, () => this.#nextPeriod()),
      every(ports.clock, PATROL_RETRY_MS, () => void this.#patrol()),
    ]
  }

  serve(request: Request, group: number, respond: Respond): void {
    this.#claimed(this.#slots.get(request.kind)![group]!).serve(request, respond)
  }

  serveOwned(request: Request, respond: Respond): void {
    const slots = this.#slots.get(request.kind)
    const group = slots?.[groupNumber(request.id, slots.length)]?.group
    if (group?.phase === 'owned') group.serve(request, respond)
    else respond(unavailable('the group is moving to another host'))
  }

  release(kind: string, number: number, done: () => void): void {
    const group = this.#slots.get(kind)?.[number]?.group
    if (group) this.#departures.add(group, done)
    else done()
  }

  readonly onPlacementChanged: () => void = () => void this.#rebalance()

  driverOf(group: Group): Driver | null {
    const { type } = group.definition
    if (type === 'entity') return null
    return type === 'workflow' ? new RunsDriver(group, this.dispatcher) : new PartDriver(group)
  }

  trimSoon(entity: EntityKey, beforeMs: number): void {
    // One that is dropped, or fails, is made up for after a later snapshot.
    if (this.#trims.size >= this.ports.limits.residentsMax) return
    this.#trims.set(nameOf(entity), () => trimLog(this.ports, entity, beforeMs))
    if (this.#trimsOpen < TRIMS_MAX) void this.#trim()
  }

  onEnded(group: Group, error: unknown): void {
    const { clock, logger, random } = this.ports
    const [, kind, number] = group.key
    const slot = this.#slots.get(kind)![number]!
    slot.group = null
    this.groups.delete(group)
    if (this.groups.size === 0) this.#onEmpty()
    if (this.#isClosed) return
    if (error === null) {
      this.#unchecked.add(slot)
      return this.#onReleased()
    }
    if (error instanceof Fenced) this.router.raiseShape(kind, number, error.head?.shape ?? 1)
    else logger.log('error', `group ${number} of ${kind} is dropped from memory: ${messageOf(error)}`, { error })
    const nowMs = clock.monotonicMs()
    if (nowMs - slot.lostMs > LOSS_REMEMBERED_MS) slot.losses = 0
    slot.lostMs = nowMs
    slot.claimableMs = nowMs + backoffMs(random, slot.losses++, CLAIM_BACKOFF)
    // Of two hosts that can't reach each other only the first takes the group back for its timers alone.
    if (!(error instanceof Fenced) || this.router.ranking(kind, number)[0] === this) this.#unchecked.add(slot)
    this.router.directory.refresh().catch(() => {})
  }

  /** Releases all groups; those whose last batch is not back within `withinMs` are dropped. */
  async close(withinMs: number): Promise<void> {
    await this.#departures.leave([...this.groups].filter((group) => this.#hasSuccessor(group)))
    this.#isClosed = true
    this.confirmations.isClosed = true
    for (const stop of this.#stops) stop()
    this.#trims.clear()
    for (const group of this.groups) group.release()
    if (this.groups.size === 0) return
    const cancel = this.ports.clock.setTimer(withinMs, () => {
      for (const group of this.groups) group.end(new Error('the host has stopped'))
    })
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve
    })
    cancel()
  }

  #claimed(slot: Slot): Group | Arrival {
    if (slot.group !== null) return slot.group
    slot.arrival ??= new Arrival(this, slot.key, () => {
      slot.arrival = null
      if (this.router.hostOf(slot.key[1], slot.key[2]) !== this) return null
      slot.group = new Group(this, slot.definition, slot.key, `${this.name}.${++this.#claims}`)
      slot.group.claim(Math.max(0, slot.claimableMs - this.ports.clock.monotonicMs()))
      this.groups.add(slot.group)
      return slot.group
    })
    return slot.arrival
  }

  #hasSuccessor({ key }: Group): boolean {
    const host = this.router.hostOf(key[1], key[2])
    return host instanceof Link && host.state === 'up'
  }

  readonly #rebalance = coalesced(async () => {
    for (const group of this.groups) if (this.#hasSuccessor(group)) this.#departures.add(group)
    for (const slots of this.#slots.values()) for (const slot of slots) this.#unchecked.add(slot)
    void this.#patrol()
  })

  #nextPeriod(): void {
    for (const slots of this.#slots.values()) for (const slot of slots) slot.quietAt = null
    for (const group of this.groups) if (group.phase === 'owned') group.readWakeRows()
    this.onPlacementChanged()
  }

  readonly #patrol = coalesced(async () => {
    const slots = [...this.#unchecked]
    this.#unchecked.clear()
    while (slots.length > 0 && !this.#isClosed) {
      const some = slots.splice(0, PATROL_READS_MAX)
      const heads = this.confirmations.readHeads(some)
      await Promise.all(some.map((slot, at) => this.#check(slot, heads[at]!).catch(() => this.#unchecked.add(slot))))
    }
  })

  /** Claims the group if it should be here and owes something soon. Notices if another host has had it meanwhile. */
  async #check(slot: Slot, read: Promise<Head | undefined>): Promise<void> {
    const [, kind, number] = slot.key
    const owned = slot.group?.phase === 'owned' ? slot.group : null
    const head = await read
    const isMine = () => this.router.hostOf(kind, number) === this
    // A driver has work without calls or timers: a consumer from the start, a workflow once it has runs.
    const isDriven = slot.definition.type === 'consumer' || head?.counts !== undefined
    if (isDriven && slot.group === null) return void (isMine() && this.#claimed(slot))
    if (head === undefined) return
    this.router.raiseShape(kind, number, head.shape)
    const { group } = slot
    if (group !== null) {
      if (head.by === group.fence.by) return
      // Else the head may be older than the claim.
      if (group === owned) group.end(new Fenced(head))
      return void this.#unchecked.add(slot)
    }
    if (!isMine() || slot.arrival !== null || slot.quietAt === head.n) return
    for await (const _ of wakeRows(this, slot.key, 1)) return void (isMine() && this.#claimed(slot))
    slot.quietAt = head.n
  }

  async #trim(): Promise<void> {
    this.#trimsOpen++
    for (const [name, trim] of this.#trims) {
      this.#trims.delete(name)
      await trim().catch((error) => this.ports.logger.log('debug', `${name} was not trimmed: ${messageOf(error)}`))
    }
    this.#trimsOpen--
  }
}
