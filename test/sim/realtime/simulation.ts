/**
 * Runs the real browser client against two servers and their hosts, over sockets in memory. Pages send commands, watch
 * views, read the output of runs, reload and vanish. Each workload in this folder checks one promise.
 *
 * - Odd seeds inject one fault at a time: a break of under 5 s, a slow network, or a server or host that is killed,
 *   paused or deployed. No player may be disconnected, whoever has gone must leave in time, and idle players must cause
 *   no commit.
 * - Even seeds inject them all at once, with partitions and faults of the store. Commands must still run at most once
 *   and in order, and presence handlers must alternate. Within 30 s after the last fault, every view and every set of
 *   present callers must be exact.
 * - In every run, a match moves coins from its live state to its score. They must add up in each version of the store
 *   and in each tick, no page may see a score early, the loss of a crash must stay bounded, and the ticks must come to
 *   see the last inputs.
 * - In every run, pages also insert, move and remove posts, while their lists of them grow. Each value that a page sees
 *   must be the start of a model's list at one version of the store. It must not go back, lose its end, or lack a
 *   command after `sync`.
 */
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { Fleet } from '../entities/fleet.js'
import { Ledger } from '../entities/ledger.js'
import { ON_PURPOSE } from '../entities/model.js'
import { type EntityJob, type EntityOutcome, simulateApp } from '../entities/simulation.js'
import type { World } from '../entities/world.js'
import { Audience } from './audience.js'
import { CoinWorkload } from './coins.js'
import { CommandWorkload } from './commands.js'
import { injectServerFaults, runEpisodes, runLastEpisode } from './faults.js'
import { ListWorkload } from './lists.js'
import { OutputWorkload } from './output.js'
import { isGentle, randomRealtimePlan } from './plan.js'
import { PresenceWorkload } from './presence.js'
import { Servers } from './servers.js'
import type { Workload } from './workload.js'

const SETTLE_MS = 30_000
/** Gentle faults are this far apart, so that every page has recovered from one before the next. */
const GENTLE_GAP_MS = 4_000
const EXPECTED_LINES = [
  new RegExp(`^error: .*${ON_PURPOSE}`),
  // The server was paused meanwhile.
  /^error: .* the authorize hook did not return/,
  /^(info|warn): .* failed, attempt \d/,
  /^warn: task .*(ignores ctx.signal|after its host had closed)/,
  /^warn: a task of .* succeeded, but (the|its) result/,
]
/** During a deploy that raises the version, an old host refuses the checkpoints of a new one. */
const REFUSED_CHECKPOINT = /its live state was stored by version 2/

/** Runs real browser clients against several servers and hosts under faults. See `violation` in the result. */
export function simulateRealtime(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, randomRealtimePlan(job.seed), (world) => new Simulation(world, isGentle(job.seed)))
}

class Simulation {
  readonly #world: World
  readonly #isGentle: boolean
  readonly #workloads: readonly Workload[]
  readonly #servers: Servers
  readonly #audience: Audience

  constructor(world: World, isGentle: boolean) {
    this.#world = world
    this.#isGentle = isGentle
    this.#workloads = [
      new CommandWorkload(world),
      new PresenceWorkload(world, isGentle),
      new OutputWorkload(world),
      new CoinWorkload(world),
      new ListWorkload(world),
    ]
    this.#servers = new Servers(world, this.#workloads)
    this.#audience = new Audience(world, this.#servers, this.#workloads, { checksHealth: isGentle })
  }

  definitions(version: 1 | 2): readonly object[] {
    return this.#workloads.flatMap((workload) => workload.definitions(version))
  }

  randomEntity(random: SeededRandom): { type: string; id: string } {
    return { type: 'room', id: random.pick(['hall', 'lounge']) }
  }

  async run(fleet: Fleet): Promise<void> {
    const world = this.#world
    const db = world.cluster.client()
    const first = await fleet.start()
    for (const workload of this.#workloads) await workload.prepare?.(first)
    this.#servers.members.push(first)
    await this.#servers.add()
    const scene = {
      world,
      servers: this.#servers,
      audience: this.#audience,
      random: world.cluster.random.fork('episodes'),
    }
    if (!this.#isGentle) injectServerFaults(scene)
    await Promise.all([this.#audience.run(), fleet.run(db), runEpisodes(scene, this.#isGentle ? GENTLE_GAP_MS : 0)])
    if (this.#isGentle && scene.random.chance(0.5)) await runLastEpisode(scene)
    await this.#verify(await this.#settle())
    for (const page of this.#audience.pages) page.close()
    await this.#servers.stopAll()
    await fleet.finish(db, this.#world.plan.raisesVersion ? [...EXPECTED_LINES, REFUSED_CHECKPOINT] : EXPECTED_LINES)
  }

  async #settle(): Promise<Ledger> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SETTLE_MS
    for (;;) {
      await world.sleep(2_000)
      const ledger = new Ledger(world.cluster)
      const unsettled = this.#workloads.flatMap((workload) => [...workload.unsettled(ledger)])
      if (unsettled.length > 0 && world.cluster.nowMs < untilMs) continue
      world.report(unsettled.map((what) => `${SETTLE_MS} ms after the last fault ${what}`))
      return ledger
    }
  }

  async #verify(ledger: Ledger): Promise<void> {
    const app = this.#servers.members.at(-1)!
    const results = await Promise.all(this.#workloads.map((workload) => workload.verify(ledger, app)))
    for (const problems of results) this.#world.report(problems)
  }
}
