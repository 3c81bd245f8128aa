import { type App, RejectedError } from '../../../../src/app/index.js'
import type { Holdfast } from '../../../../src/client/types.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { isExpected, isRunning } from '../callers.js'
import type { Fleet, SimulatedWorkload } from '../fleet.js'
import { ON_PURPOSE } from '../model.js'
import type { EntityPlan } from '../plan.js'
import type { World } from '../world.js'
import { readHistory } from './history.js'
import { Mirror } from './mirror.js'
import { ITEM, itemEntity, type Release, randomEdit } from './model.js'

const ITEMS = 12
const CALL_TIMEOUT_MS = 2_000
const SETTLE_MS = 90_000
const EXPECTED_LINES = [
  new RegExp(`^(error|warn): .*${ON_PURPOSE}`),
  /^warn: consumer mirror: .* was dead-lettered: .*(newer version|hosts were lost)/,
  // `Mirror.audit` decides whether the faults explain this.
  /^error: consumer mirror missed/,
]

/** Adapts a seed's plan. The offset of a consumer does not fit into the smallest rows. */
export function catalogPlan(plan: EntityPlan): EntityPlan {
  const { rowBytesMax: _, ...limits } = plan.limits
  return { ...plan, limits, isLong: false }
}

/** Edits and deletes items while releases come and go, and checks the data that is derived from them. */
export class CatalogWorkload implements SimulatedWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #db: Holdfast
  readonly #mirror: Mirror
  readonly #releases: Release[] = [{ version: 1 }]
  #tokens = 0

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('catalog')
    this.#db = world.cluster.client()
    this.#mirror = new Mirror(world, this.#db)
  }

  /** Returns the definitions of the current release. The first deploy adds the consumer. */
  definitions(): readonly object[] {
    const release = this.#releases.at(-1)!
    const fails = () => !this.#world.isHealed && this.#random.chance(0.05)
    const Item = itemEntity(this.#world.plan, release, fails)
    return this.#releases.length === 1 ? [Item] : [Item, this.#mirror.define(Item, release, fails)]
  }

  /** Half of the items stay quiet after their creation. */
  randomEntity(random: SeededRandom): { type: string; id: string } {
    return { type: ITEM, id: String(random.below(random.pick([2, ITEMS / 2]))) }
  }

  async run(fleet: Fleet): Promise<void> {
    const app = await fleet.start()
    await Promise.all(Array.from({ length: ITEMS }, (_, id) => this.#call(app, String(id))))
    await Promise.all([this.#write(), fleet.run(this.#db, () => this.#operate(fleet))])
    await this.#settle(app)
    await this.#mirror.audit(app, readHistory(this.#world.cluster))
    await fleet.finish(this.#db, EXPECTED_LINES)
  }

  async #operate(fleet: Fleet): Promise<void> {
    const { plan } = this.#world
    const random = this.#random
    fleet.injectHostFaults()
    do {
      await this.#world.sleep(random.between(0, plan.store.healedMs / 3))
      const version = plan.raisesVersion && random.chance(0.5) ? 2 : this.#releases.at(-1)!.version
      this.#releases.push({ version })
      await fleet.rollOut(this.definitions())
    } while (!this.#world.isHealed)
  }

  async #write(): Promise<void> {
    const world = this.#world
    const random = this.#random
    while (!world.isHealed) {
      world.spawn(this.#call(random.pick(world.hosts.all.filter(isRunning)), this.randomEntity(random).id))
      await world.sleep(random.between(0, random.chance(0.5) ? 5 : 6 * world.plan.thinkMs))
    }
  }

  async #call(app: App, id: string): Promise<void> {
    const token = `<${++this.#tokens}>`
    const command = this.#random.chance(0.75) ? 'edit' : this.#random.pick(['touch', 'remove'])
    try {
      await app.entity(ITEM, id).withOptions({ timeout: CALL_TIMEOUT_MS })[command]!(
        token,
        randomEdit(this.#random, token),
      )
    } catch (error) {
      if (!(error instanceof RejectedError || isExpected(error))) throw error
    }
  }

  async #settle(app: App): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SETTLE_MS
    // A call that has timed out can still run, so the history must not have grown meanwhile.
    for (let pauseMs = CALL_TIMEOUT_MS; ; pauseMs += 500) {
      const commits = readHistory(world.cluster).length
      await world.sleep(pauseMs)
      const outstanding = await this.#mirror.outstanding(app)
      if (readHistory(world.cluster).length > commits) outstanding.push('items are still changing')
      if (outstanding.length === 0 || world.cluster.nowMs > untilMs)
        return world.report(outstanding.map((what) => `${SETTLE_MS} ms after the last fault ${what}`))
    }
  }
}
