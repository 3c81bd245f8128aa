import { type App, RejectedError } from '../../../../src/app/index.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { isExpected, isRunning } from '../callers.js'
import type { World } from '../world.js'
import { ITEM, ITEMS, type Item, randomEdit, randomItem } from './model.js'

export const CALL_TIMEOUT_MS = 2_000
/** A host refuses this edit if it declares an index on the bidders, or if such an index is in service. */
const UNFIT_EDIT = { bids: [{ user: { name: 'ann' } }] }

/** Calls the commands of items. Each call has a token, which is its number, and which its commit records. */
export class Writers {
  lastToken = 0
  /** The tokens of the commands that have succeeded, in the order of their replies. */
  readonly acknowledged: number[] = []
  readonly #world: World
  readonly #random: SeededRandom

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('writers')
  }

  async createItems(app: App): Promise<void> {
    await Promise.all(Array.from({ length: ITEMS }, (_, id) => this.call(app, String(id))))
    // If this is accepted, it blocks later builds until the end, because the item stays quiet.
    if (this.#random.chance(0.2)) await this.call(app, '5', UNFIT_EDIT)
  }

  /** Writes until the faults end. `onReply` is called right after each call. */
  async run(onReply: () => void): Promise<void> {
    const world = this.#world
    const random = this.#random
    const unfitChance = random.pick([0, 0, 0.05])
    while (!world.isHealed) {
      const app = random.pick(world.hosts.all.filter(isRunning))
      world.spawn(this.call(app, randomItem(random).id, random.chance(unfitChance) ? UNFIT_EDIT : null).then(onReply))
      await world.sleep(random.between(0, random.chance(0.5) ? 5 : 6 * world.plan.thinkMs))
    }
  }

  /** Without `edit`, this calls a random command. */
  async call(app: App, id: string, edit: Partial<Item> | null = null): Promise<void> {
    const random = this.#random
    const token = ++this.lastToken
    const command = edit !== null || random.chance(0.75) ? 'edit' : random.pick(['touch', 'remove'])
    const item = app.entity(ITEM, id).withOptions({ timeout: CALL_TIMEOUT_MS })
    try {
      await item[command]!(token, edit ?? randomEdit(random, `<${token}>`))
      this.acknowledged.push(token)
    } catch (error) {
      if (edit === UNFIT_EDIT && /does not fit the index/.test(String(error))) this.#world.count('unfit values refused')
      else if (!(error instanceof RejectedError || isExpected(error))) throw error
    }
  }
}
