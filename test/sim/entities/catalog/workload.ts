/**
 * A catalog of items that are edited, deleted and migrated. A deploy adds a consumer with `from: 'state'`, which must
 * get each item's state at its start, and then exactly the later changes with their states.
 *
 * Deploys and rollbacks also add, change and remove indexes. Ranges split among the entries, hosts crash or pause
 * between the two phases of a commit, and some items get a value that cannot be a key. Every page and count is compared
 * with a model that filters and sorts all items. It must match one snapshot, which has every command that was
 * acknowledged before the read began. The stored entries must also match the model at every version at which their
 * shard was ready. After the faults, all builds must finish, and dropped indexes must have no rows.
 */
import type { App } from '../../../../src/app/index.js'
import type { Holdfast } from '../../../../src/client/types.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { isExpected } from '../callers.js'
import type { Fleet, SimulatedWorkload } from '../fleet.js'
import { ON_PURPOSE } from '../model.js'
import type { EntityPlan } from '../plan.js'
import type { World } from '../world.js'
import { splitRanges } from './faults.js'
import { readHistory } from './history.js'
import { Mirror } from './mirror.js'
import { indexHandle, itemEntity, randomItem } from './model.js'
import { Readers } from './readers.js'
import { Releases } from './releases.js'
import { auditEntries, readCatalog, storedIndexIds } from './stored-indexes.js'
import { CALL_TIMEOUT_MS, Writers } from './writers.js'

const SETTLE_MS = 90_000
const EXPECTED_LINES = [
  new RegExp(`^(error|warn): .*(${ON_PURPOSE}|does not fit the index byBidder)`),
  /^warn: the unused indexes of item will be removed later/,
  // The mirror has only one attempt, in which its `ctx.get` may time out.
  /^warn: consumer mirror: .* was dead-lettered: .*(newer version|hosts were lost|no node could serve)/,
  // `Mirror.audit` decides whether the faults explain this.
  /^error: consumer mirror missed/,
]
/** Faults can make the refresh after a migration take longer than a host waits for it. */
const SLOW_REFRESH_LINE = /^warn: each index of item is still being compared with the migrated states/

/**
 * Adapts a seed's plan. The offset of a consumer does not fit into the smallest rows. Hosts get fewer random faults,
 * because deploys and `interruptCommits` add many.
 */
export function catalogPlan(plan: EntityPlan, seed: number): EntityPlan {
  const { rowBytesMax: _, ...limits } = plan.limits
  const indexBuildPageEntities = [1, 3, 32][seed % 3]!
  return { ...plan, limits: { ...limits, indexBuildPageEntities }, isLong: false, faultGapMs: 3 * plan.faultGapMs }
}

/** Edits and deletes items while releases come and go, and checks the indexes and the consumer that derive from them. */
export class CatalogWorkload implements SimulatedWorkload {
  readonly randomEntity = randomItem
  readonly #world: World
  readonly #random: SeededRandom
  readonly #db: Holdfast
  readonly #mirror: Mirror
  readonly #releases: Releases
  readonly #writers: Writers
  readonly #readers: Readers

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('catalog')
    this.#db = world.cluster.client()
    this.#mirror = new Mirror(world, this.#db)
    this.#releases = new Releases(world)
    this.#writers = new Writers(world)
    this.#readers = new Readers(world, this.#writers)
  }

  /** Returns the definitions of the current release. The first deploy adds the consumer. */
  definitions(): readonly object[] {
    const { current, all } = this.#releases
    const fails = () => !this.#world.isHealed && this.#random.chance(0.05)
    const Item = itemEntity(this.#world.plan, current, fails)
    return all.length === 1 ? [Item] : [Item, this.#mirror.define(Item, current, fails)]
  }

  async run(fleet: Fleet): Promise<void> {
    const world = this.#world
    const app = await fleet.start()
    await this.#writers.createItems(app)
    await Promise.all([
      this.#writers.run(() => this.#read()),
      fleet.run(this.#db, () => this.#deploy(fleet)),
      this.#rebuild(app),
      splitRanges(world, this.#db),
    ])
    await this.#settle(app)
    for (const index of this.#releases.current.indexes) await this.#readers.readAll(app, index)
    const history = readHistory(world.cluster)
    world.report(this.#readers.audit(history))
    world.report(auditEntries(world, history))
    await this.#mirror.audit(app, history)
    const { nextId, indexes } = readCatalog(world.cluster)
    world.count('indexes purged', nextId - 1 - indexes.length)
    const hasMigrated = this.#releases.all.some(({ version }) => version > 1)
    await fleet.finish(this.#db, hasMigrated ? [...EXPECTED_LINES, SLOW_REFRESH_LINE] : EXPECTED_LINES)
  }

  /** Callers may run any release, also one whose indexes are being dropped. */
  #read(): void {
    const { all, current } = this.#releases
    this.#readers.maybeRead(this.#random.chance(0.5) ? current : this.#random.pick(all.slice(-3)))
  }

  async #deploy(fleet: Fleet): Promise<void> {
    const world = this.#world
    fleet.injectHostFaults()
    do {
      await world.sleep(this.#random.between(0, world.plan.store.healedMs / 4))
      this.#releases.advance()
      await fleet.rollOut(this.definitions())
    } while (!world.isHealed || this.#releases.isBehind)
  }

  async #rebuild(app: App): Promise<void> {
    await this.#world.sleep(this.#random.between(0, this.#world.plan.store.healedMs))
    const { indexes } = this.#releases.current
    if (indexes.length === 0 || this.#random.chance(0.5)) return
    try {
      await indexHandle(app, this.#random.pick(indexes)).rebuild()
      this.#world.count('indexes rebuilt')
    } catch (error) {
      if ((error as { code?: string }).code !== 'NOT_FOUND' && !isExpected(error)) throw error
    }
  }

  async #settle(app: App): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SETTLE_MS
    for (let pauseMs = CALL_TIMEOUT_MS; ; pauseMs += 500) {
      const history = readHistory(world.cluster)
      for (const [id, item] of new Map(history.map(({ id, state }) => [id, state]))) {
        if (!item?.bids.some(({ user }) => typeof user !== 'string')) continue
        world.count('unfit values repaired')
        await this.#writers.call(app, id, { bids: [] })
      }
      await world.sleep(pauseMs)
      const outstanding = await this.#outstanding(app)
      // A call that has timed out can still run.
      if (readHistory(world.cluster).length > history.length) outstanding.push('items are still changing')
      if (outstanding.length === 0 || world.cluster.nowMs > untilMs)
        return world.report(outstanding.map((what) => `${SETTLE_MS} ms after the last fault ${what}`))
    }
  }

  async #outstanding(app: App): Promise<string[]> {
    const { cluster } = this.#world
    const outstanding: string[] = []
    try {
      for (const index of this.#releases.current.indexes) {
        const status = await indexHandle(app, index).status()
        if (status.state !== 'ready' || status.isRefreshing) outstanding.push(`an index is ${JSON.stringify(status)}`)
      }
      outstanding.push(...(await this.#mirror.outstanding(app)))
    } catch (error) {
      outstanding.push(`a status cannot be read: ${error}`)
    }
    const { indexes } = readCatalog(cluster)
    const dropped = [...storedIndexIds(cluster)].filter((id) => !indexes.some((index) => index.id === id))
    return [...outstanding, ...dropped.map((id) => `the dropped index ${id} still has rows`)]
  }
}
