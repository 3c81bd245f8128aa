import { isDeepStrictEqual } from 'node:util'
import { type App, type EntityContext, entity, expose } from '../../../src/app/index.js'
import { fromStoredCommit } from '../../../src/app/model/entity/log/commit.js'
import { PendingWork } from '../../../src/app/model/entity/pending/pending-work.js'
import { Ledger } from '../entities/ledger.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Page } from './page.js'
import type { Workload } from './workload.js'

/** Only visitors watch the lounge, so after a blackout no request makes a host load it. */
const ROOMS = ['hall', 'lounge']
/** A silent caller is listed for 5 s. Then come its lease, the grace period, two sweeps and the network's delay. */
const DEPARTURE_MS_MAX = 5_000 + 10_000 + 3_000 + 1_000 + 700

const events = {
  entered: (state: { inside: Set<string> }, caller: string) => void state.inside.add(caller),
  left: (state: { inside: Set<string> }, caller: string) => void state.inside.delete(caller),
}
type RoomContext = EntityContext<{ inside: Set<string> }, typeof events>

/**
 * Rooms that track who watches them. In every run the handlers must alternate, and the set must become exact. Under
 * gentle faults nobody may flap, whoever has gone must leave in time, and idle callers must cause no commit.
 */
export class PresenceWorkload implements Workload {
  readonly #world: World
  readonly #isGentle: boolean
  readonly #pages: Page[] = []
  /** What each page last saw of the hall. */
  readonly #seen = new Map<Page, ReadonlySet<string>>()

  constructor(world: World, isGentle: boolean) {
    this.#world = world
    this.#isGentle = isGentle
  }

  definitions(version: 1 | 2): readonly object[] {
    return [this.#room(this.#world.plan.raisesVersion ? version : 1)]
  }

  exposures() {
    return [expose(this.#room(1), { views: ['inside'], authorize: 'everybody' })]
  }

  async prepare(app: App): Promise<void> {
    for (const id of ROOMS) await app.entity('room', id).open!()
  }

  play(page: Page): void {
    if (page.kind === 'kiosk') return
    this.#pages.push(page)
    const onError = () => this.#world.count('interrupted watches')
    const onValue = (inside: unknown) => this.#seen.set(page, inside as Set<string>)
    page.client.entity('room', 'hall').watch('inside', onValue, { onError })
    if (page.kind === 'player') return
    page.client.entity('room', 'lounge').watch('inside', () => {}, { onError })
    if (this.#isGentle) this.#world.spawn(page.ended.then(() => this.#expectDeparture(page)))
  }

  *unsettled(ledger: Ledger): Iterable<string> {
    const open = this.#pages.filter(({ isOpen }) => isOpen)
    const players = new Set(open.map(({ caller }) => caller))
    for (const id of ROOMS) {
      const present = presentIn(ledger, id)
      if (!isDeepStrictEqual(present, id === 'hall' ? players : new Set())) yield `[${[...present]}] are in the ${id}`
    }
    for (const page of open)
      if (!isDeepStrictEqual(this.#seen.get(page), players)) yield `${page.name} does not see who is in the hall`
  }

  async verify(ledger: Ledger): Promise<string[]> {
    return ROOMS.flatMap((id) => [...this.#checkLog(ledger, id)])
  }

  *#checkLog(ledger: Ledger, id: string): Iterable<string> {
    const inside = new Set<string>()
    const hasLeft = new Set<string>()
    for (const { revision, call, events = [] } of ledger.commitsOf(`room/${id}`)) {
      const where = `in commit ${revision} of the ${id}`
      if (this.#isGentle && call === undefined && events.length === 0) yield `nothing happens ${where}`
      for (const [event, caller] of events as [string, string][]) {
        this.#world.count(event === 'entered' ? 'connects' : 'disconnects')
        if (inside.has(caller) === (event === 'entered')) yield `the handlers for ${caller} do not alternate ${where}`
        if (this.#isGentle && hasLeft.has(caller)) yield `${caller} was disconnected, and is back ${where}`
        if (event === 'entered') inside.add(caller)
        else {
          inside.delete(caller)
          hasLeft.add(caller)
        }
      }
    }
    if (!isDeepStrictEqual(inside, presentIn(ledger, id)))
      yield `the handlers of the ${id} disagree with its stored set`
  }

  /** The time limit holds only while the owner keeps running. */
  async #expectDeparture({ caller }: Page): Promise<void> {
    const world = this.#world
    const claims = claimsIn(new Ledger(world.cluster))
    const untilMs = world.cluster.nowMs + DEPARTURE_MS_MAX
    while (world.cluster.nowMs < untilMs) {
      const hosts = world.hosts.all.filter(({ endpoint }) => endpoint.startsWith('host'))
      if (hosts.some(({ state, process }) => state !== 'stopped' && (state !== 'up' || process.isPaused))) return
      await world.sleep(Math.min(500, untilMs - world.cluster.nowMs) + 1)
    }
    const ledger = new Ledger(world.cluster)
    if (claimsIn(ledger) !== claims) return
    world.count('departures timed')
    if (presentIn(ledger, 'hall').has(caller))
      world.report([`${caller} is present ${DEPARTURE_MS_MAX} ms after it has gone`])
  }

  #room(version: number) {
    const world = this.#world
    const random = world.cluster.random.fork(`failures of room ${version}`)
    const handlerOf = (event: keyof typeof events) => (ctx: RoomContext, caller: string) => {
      ctx.emit(event, caller)
      if (!isDeepStrictEqual(new Set(ctx.state.inside), ctx.present))
        world.report([`ctx.present is wrong in ${ctx.id}`])
      if (!this.#isGentle && !world.isHealed && random.chance(0.1)) throw new Error(ON_PURPOSE)
    }
    return entity(
      'room',
      { version, shards: world.plan.shards, initialState: () => ({ inside: new Set<string>() }), events },
      {
        commands: { open() {} },
        views: { inside: (state) => state.inside },
        presence: { onConnect: handlerOf('entered'), onDisconnect: handlerOf('left') },
      },
    )
  }
}

function presentIn(ledger: Ledger, id: string): Set<string> {
  const pending = new PendingWork()
  for (const commit of ledger.commitsOf(`room/${id}`)) pending.apply(fromStoredCommit(commit))
  return new Set(pending.present)
}

function claimsIn({ shardRecords }: Ledger): number {
  return new Set(shardRecords.flat().map(({ claimId }) => claimId)).size
}
