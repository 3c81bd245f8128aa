import { type CallOptions, type Holdfast, outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { World } from './world.js'

/** They lie in the first and the last range, outside the keys of all other workloads. */
const KEYS = ['-own', '~own']
const TIMEOUT_MS = 3_000

/**
 * Checks the order of one client's calls. The client abandons writes to keys that nobody else uses, and at once makes
 * another call on them. An abandoned write may take effect before that call or never, but not after it.
 */
export class OwnKeys {
  readonly #world: World
  readonly #db: Holdfast
  /** The values that each key may have. A read or an acknowledged write leaves only one. */
  readonly #possible = new Map(KEYS.map((key) => [key, new Set<unknown>([undefined])]))

  constructor(world: World) {
    this.#world = world
    this.#db = world.cluster.client()
  }

  async run(): Promise<void> {
    const world = this.#world
    while (!world.isStopped) {
      await this.#round().catch((error: unknown) => {
        if (!(error instanceof HoldfastError) || error.code === 'INVALID_ARGUMENT') throw error
      })
      await world.sleep(world.random.between(0, 200))
    }
    await this.#db.close()
  }

  async #round(): Promise<void> {
    const world = this.#world
    const key = world.random.pick(KEYS)
    const call = { timeout: TIMEOUT_MS }
    if (world.random.chance(0.2)) await this.#db.transaction((tx) => this.#readWhileReserving(tx, key), call)
    else {
      await this.#abandonWrite()
      await (world.random.chance(0.3) ? this.#write([key], call) : this.#read(key))
    }
    await world.jitter()
    await this.#read(key)
  }

  async #abandonWrite(): Promise<void> {
    const world = this.#world
    const cancel = new AbortController()
    void world.sleep(world.random.between(0, world.random.pick([1, 5, 20]))).then(() => cancel.abort())
    await this.#write(world.some(KEYS, 2), { signal: cancel.signal }).catch((error: HoldfastError) => {
      if (error.mayHaveBeenApplied) world.count('own writes abandoned')
    })
  }

  /** Conflicts twice, so that the third attempt reserves what it reads. */
  async #readWhileReserving(tx: Transaction, key: string): Promise<void> {
    if (tx.attempt >= 3) {
      await outsideTransaction(() => this.#abandonWrite())
      this.#observe(key, await tx.get(key))
      return
    }
    await tx.get('-contended')
    await outsideTransaction(() => this.#db.increment('-contended'))
    tx.put('-contended', 0)
  }

  async #write(keys: readonly string[], call: CallOptions): Promise<void> {
    const value = this.#world.next()
    const putAll = (tx: Transaction) => {
      for (const key of keys) tx.put(key, value)
    }
    const operations = keys.map((put) => ({ put, value }))
    for (const key of keys) this.#possible.get(key)!.add(value)
    await (this.#world.random.chance(0.5) ? this.#db.transaction(putAll, call) : this.#db.batch(operations, call))
    for (const key of keys) this.#possible.set(key, new Set([value]))
  }

  async #read(key: string): Promise<void> {
    const db = this.#db
    const call = { timeout: TIMEOUT_MS }
    const read = this.#world.random.pick([
      () => db.get(key, call),
      () => db.get(key, { ...call, consistency: 'follower' }),
      () => db.scanPage({ prefix: key, ...call }).then(({ entries }) => entries[0]?.value),
      () => db.snapshot({ prefix: key }, (view) => view.get(key), call),
      () => db.transaction((tx) => tx.get(key), call),
    ])
    this.#observe(key, await read())
  }

  #observe(key: string, value: unknown): void {
    const possible = this.#possible.get(key)!
    if (!possible.has(value)) {
      const expected = [...possible].map(String).join(' or ')
      this.#world.cluster.report(`${key} is ${value}, expected ${expected}: a write landed after a later call`)
    }
    this.#possible.set(key, new Set([value]))
  }
}
