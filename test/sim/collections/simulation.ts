/**
 * Simulates boxes whose commands, timers and messages run random programs on three collections. Nodes and hosts fail,
 * also between the two phases of a commit, ranges split among the rows, clocks jump, and a deploy changes the `ttl`.
 * Boxes are deleted, created again, restored and erased.
 *
 * Afterwards, the programs are replayed on plain maps, in the order of each log:
 *
 * - No call has run twice, every answer is in the log, and a handler that failed has left no row, number, timer or
 *   message. Every row was written in the batch of a commit.
 * - Every get and append of a handler agrees with the maps, in which a row expires exactly at its deadline.
 * - Pages and counts are linearizable, and no row that a reader has missed comes back. Watched lists go through
 *   states of the maps in order, and catch up.
 * - A deleted box has no rows. A restore brings back exactly the rows of its state, or is refused. Once all boxes are
 *   deleted and erased, no row is stored.
 * - No snapshot holds a row, and a type without collections stores nothing for them.
 */
import type { Holdfast } from '../../../src/client/types.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { interruptCommits } from '../entities/catalog/faults.js'
import type { Fleet, SimulatedWorkload } from '../entities/fleet.js'
import { ON_PURPOSE } from '../entities/model.js'
import { type EntityPlan, randomEntityPlan } from '../entities/plan.js'
import { type EntityJob, type EntityOutcome, simulateApp } from '../entities/simulation.js'
import type { World } from '../entities/world.js'
import { Callers, TIMEOUT_MS } from './callers.js'
import { jumpClocks, splitRows } from './faults.js'
import { BOX, defineRelease, type Release, TTLS_MS } from './model.js'
import { Oracle } from './oracle.js'
import { COLLECTIONS, IDS, Programs, randomId } from './programs.js'
import { Readers } from './readers.js'
import { auditStore, readCommits, storedRows } from './store.js'

const SETTLE_MS = 60_000
const EXPECTED_LINES = [
  new RegExp(`^error: .*${ON_PURPOSE}`),
  // A former owner can read its successor's rows. The oracle checks that no such failure is committed or answered.
  /^error: .*has never had a row with the seq/,
  /^warn: the message .* was dead-lettered: OUTCOME_UNKNOWN/,
]

/** A report does not fit into the smallest rows. Hosts get fewer random faults, because `interruptCommits` adds many. */
export function collectionsPlan(seed: number): EntityPlan {
  const plan = randomEntityPlan(seed)
  // A pause of a minute would make the seed expensive, and the simulation of entities has those.
  if (plan.isLong) return collectionsPlan(seed + 1)
  const { rowBytesMax: _, ...limits } = plan.limits
  return { ...plan, limits, faultGapMs: 2 * plan.faultGapMs }
}

export function simulateCollections(job: EntityJob): Promise<EntityOutcome> {
  let removeHook = () => {}
  const outcome = simulateApp(job, collectionsPlan(job.seed), (world) => {
    removeHook = interruptCommits(world)
    return new CollectionsWorkload(world)
  })
  return outcome.finally(() => removeHook())
}

class CollectionsWorkload implements SimulatedWorkload {
  readonly #world: World
  readonly #db: Holdfast
  readonly #programs: Programs
  readonly #releases: readonly Release[]
  readonly #callers: Callers
  readonly #readers: Readers

  constructor(world: World) {
    const random = world.cluster.random.fork('collections')
    const ttlsMs = random.chance(0.5) ? TTLS_MS : TTLS_MS.toReversed()
    this.#world = world
    this.#db = world.cluster.client()
    this.#programs = new Programs(random.fork('programs'))
    this.#releases = ttlsMs.map((ttlMs) => defineRelease(world.plan, this.#programs, ttlMs))
    this.#callers = new Callers(world, this.#programs)
    this.#readers = new Readers(world, this.#callers, this.#releases[0]!)
  }

  definitions(version: 1 | 2): readonly object[] {
    const { Box, Plain } = this.#releases[version - 1]!
    return [Box, Plain]
  }

  randomEntity(random: SeededRandom): { type: string; id: string } {
    return { type: BOX, id: randomId(random) }
  }

  async run(fleet: Fleet): Promise<void> {
    const world = this.#world
    const readers = this.#readers
    const app = await fleet.start()
    const watching = new AbortController()
    for (const id of ['hot', ...IDS]) world.spawn(readers.watch(app, readers.randomQuery(id), watching.signal))
    await Promise.all([
      fleet.run(this.#db),
      this.#callers.run((id) => readers.maybeRead(id)),
      this.#callers.repair(app, this.#db),
      splitRows(world, this.#db),
      jumpClocks(world),
    ])
    await this.#settle(app)
    watching.abort()
    this.#audit()
    if (world.cluster.violations.length === 0) await this.#eraseAll(app)
    await fleet.finish(this.#db, EXPECTED_LINES)
  }

  /** Waits until the last leases have expired without anybody's help, and reads everything once more. */
  async #settle(app: SimHost): Promise<void> {
    const world = this.#world
    await this.#retry('the boxes are still changing, or still have leases', async () => {
      const commits = readCommits(world.cluster).length
      await world.sleep(TIMEOUT_MS)
      const pages = IDS.map((id) => this.#readers.read(app, { id, of: 'leases', reverse: false }, 'page'))
      const hasLeases = (await Promise.all(pages)).some((page) => typeof page === 'number' || page?.length !== 0)
      return !hasLeases && readCommits(world.cluster).length === commits
    })
    for (const id of IDS) {
      await this.#retry(`box/${id} does not answer`, () => this.#callers.call(app, id, this.#programs.probe()))
      for (const of of COLLECTIONS) {
        const read = () => this.#readers.read(app, { id, of, reverse: true }, of === 'lines' ? 'count' : 'page')
        await this.#retry(`the ${of} of box/${id} cannot be read`, async () => (await read()) !== null)
      }
    }
    await world.sleep(2 * TIMEOUT_MS)
  }

  #audit(): void {
    const world = this.#world
    const commits = readCommits(world.cluster)
    const oracle = new Oracle(world, this.#programs, commits)
    world.report(this.#callers.audit(oracle))
    world.report(this.#readers.audit(oracle))
    world.report(auditStore(world.cluster, commits))
  }

  async #eraseAll(app: SimHost): Promise<void> {
    const world = this.#world
    // Half of the seeds keep their rows for the check of the app, which ends every simulation.
    if (world.cluster.random.fork('erasure').chance(0.5)) return
    const erase = async (id: string) => {
      await app.deleteEntity(BOX, id)
      // A clock jump can leave dead letters, for which an erasure waits.
      for await (const letter of app.listDeadLetters(BOX)) await app.discardDeadLetter(letter.id)
      await app.eraseHistory(BOX, id)
      return true
    }
    for (const id of IDS) await this.#retry(`box/${id} cannot be erased`, () => erase(id).catch(() => false))
    world.count('erasures of all boxes')
    world.report(storedRows(world.cluster).map((key) => `an erasure has left the row ${JSON.stringify(key)}`))
  }

  async #retry(problem: string, attempt: () => Promise<boolean>): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SETTLE_MS
    while (!(await attempt())) {
      if (world.cluster.nowMs > untilMs) throw new Error(`${SETTLE_MS} ms after the last fault ${problem}`)
      await world.sleep(500)
    }
  }
}
