import type { Holdfast, Transaction } from '../../../src/client/index.js'
import { findListAnomaly, type ListTransaction } from '../../histories/list-append.js'
import type { Caller, Workload, World } from './world.js'

const KEYS = ['06', '07', '08', '09', '10']

/** Reads and appends to lists, and checks the history of all attempts for dependency cycles. */
export class Lists implements Workload {
  readonly #world: World
  readonly #history: ListTransaction[] = []

  constructor(world: World) {
    this.#world = world
  }

  run(): Promise<void> {
    return this.#world.repeat(4, (caller) => this.#step(caller))
  }

  async check(db: Holdfast): Promise<void> {
    const lists = await db.getMany<number[]>(KEYS)
    const anomaly = findListAnomaly(this.#history, new Map(KEYS.map((key, at) => [key, lists[at] ?? []])))
    if (anomaly !== null) this.#world.cluster.report(anomaly)
  }

  async #step(caller: Caller): Promise<void> {
    const world = this.#world
    const keys = world.some(KEYS, 4)
    const written = keys.filter(() => world.random.chance(0.5))
    const attempts: Pick<ListTransaction, 'invoke' | 'reads' | 'appends'>[] = []
    const run = async (tx: Transaction): Promise<void> => {
      const reads: { key: string; list: number[] }[] = []
      const appends: { key: string; element: number }[] = []
      attempts.push({ invoke: world.next(), reads, appends })
      if (tx.attempt === 3) world.count('third attempts')
      for (const key of keys) {
        const list = (await tx.get<number[]>(key)) ?? []
        reads.push({ key, list })
        if (!written.includes(key)) continue
        const element = world.next()
        appends.push({ key, element })
        tx.put(key, [...list, element])
      }
    }
    const status = await caller.call('append', (db, options) => db.transaction(run, options))
    for (const [at, attempt] of attempts.entries()) {
      const retry = attempts[at + 1]
      this.#history.push({ ...attempt, complete: retry?.invoke ?? world.next(), status: retry ? 'fail' : status })
    }
  }
}
