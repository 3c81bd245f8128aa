import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { Page, type PageKind } from './page.js'
import type { Servers } from './servers.js'
import type { Workload } from './workload.js'

const VISITORS_MAX = 3

/** Opens and closes the pages of a simulation, and passes each one to the workloads. */
export class Audience {
  readonly #world: World
  readonly #servers: Servers
  readonly #workloads: readonly Workload[]
  readonly #checksHealth: boolean
  readonly #random: SeededRandom
  readonly #pages: Page[] = []

  constructor(world: World, servers: Servers, workloads: readonly Workload[], { checksHealth = true }) {
    this.#world = world
    this.#servers = servers
    this.#workloads = workloads
    this.#checksHealth = checksHealth
    this.#random = world.cluster.random.fork('audience')
  }

  get pages(): Page[] {
    return this.#pages.filter(({ isOpen }) => isOpen)
  }

  get visitors(): Page[] {
    return this.pages.filter(({ kind }) => kind === 'visitor')
  }

  /** Opens the first pages, and lets visitors come and go until the faults end. */
  async run(): Promise<void> {
    for (const caller of ['ann', 'ann', 'bob']) this.#open('player', caller)
    this.#open('kiosk', 'guest')
    while (!this.#world.isHealed) {
      const { visitors } = this
      if (visitors.length < this.#random.between(0, VISITORS_MAX)) this.#open('visitor', `visitor${this.#pages.length}`)
      else this.leave(this.#random.pick(visitors))
      await this.#world.sleep(this.#random.between(0, 4_000))
    }
    for (const visitor of this.visitors) this.leave(visitor)
  }

  leave(visitor: Page): void {
    if (this.#random.chance(0.5)) visitor.close()
    else visitor.vanish()
  }

  /** Replaces a page of a player, well within the grace period. */
  async reload(): Promise<void> {
    const page = this.#random.pick(this.pages.filter(({ kind }) => kind === 'player'))
    page.close()
    await this.#world.sleep(this.#random.between(0, 1_500))
    this.#open('player', page.caller)
  }

  #open(kind: PageKind, caller: string): void {
    const name = `${caller}.${this.#pages.length}`
    const page = new Page(this.#world, this.#servers, { name, kind, caller, checksHealth: this.#checksHealth })
    this.#pages.push(page)
    for (const workload of this.#workloads) workload.play(page)
  }
}
