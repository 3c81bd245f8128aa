import type { BatchOperation, Holdfast, Reader, Transaction } from '../../../src/client/index.js'
import { isStrictlySerializable, type RegisterTransaction, type RegisterWrite } from '../../histories/serial-order.js'
import { OwnKeys } from './own-keys.js'
import type { Caller, Status, Workload, World } from './world.js'

const REGISTERS = [0, 1, 2, 3, 4, 5]
const SPAN = { start: '00', end: '06' }

type Reads = RegisterTransaction['reads']

/** Mixes transactions with plain calls, in episodes that are short enough to search for a serial order. */
export class Registers implements Workload {
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  async run(): Promise<void> {
    await Promise.all([this.#runEpisodes(), new OwnKeys(this.#world).run()])
  }

  async #runEpisodes(): Promise<void> {
    const world = this.#world
    while (!world.isStopped) {
      await new Episode(world).run()
      await world.repeat(
        1,
        (caller) => caller.call('deleteRange', (db, call) => db.deleteRange({ ...SPAN, ...call })),
        1,
      )
    }
  }

  async check(db: Holdfast): Promise<void> {
    await db.deleteRange(SPAN)
    for await (const { key } of db.scan(SPAN)) this.#world.cluster.report(`deleteRange left the key ${key}`)
  }
}

/** A short history. It has keys of its own, because writes of unknown outcome may take effect after its end. */
class Episode {
  readonly #world: World
  readonly #keys: readonly string[]
  readonly #history: RegisterTransaction[] = []

  constructor(world: World) {
    this.#world = world
    const id = world.next()
    this.#keys = REGISTERS.map((register) => `0${register}/${id}`)
  }

  async run(): Promise<void> {
    const world = this.#world
    const steps = [this.#get, this.#batch, this.#transaction, this.#transaction]
    await world.repeat(5, (caller) => world.random.pick(steps).call(this, caller), 10)
    world.count('episodes')
    if (isStrictlySerializable(this.#history)) return
    const lines = this.#history.map((each) => JSON.stringify(each))
    world.cluster.report(`no serial order explains this history:\n${lines.join('\n')}`)
  }

  async #get(caller: Caller): Promise<void> {
    const invoke = this.#world.next()
    await caller.call('get', async (db) => this.#record('ok', { invoke, reads: await this.#readOne(db), writes: [] }))
  }

  async #batch(caller: Caller): Promise<void> {
    const invoke = this.#world.next()
    const writes = this.#randomWrites()
    const operations = writes.map((write): BatchOperation => {
      const key = this.#keys[write.key]!
      if ('by' in write) return { increment: key, by: write.by }
      return write.value === null ? { delete: key } : { put: key, value: write.value }
    })
    const status = await caller.call('batch', (db, options) => db.batch(operations, options))
    this.#record(status, { invoke, reads: [], writes })
  }

  async #transaction(caller: Caller): Promise<void> {
    const world = this.#world
    const { random } = world
    const writes = random.chance(0.3) ? [] : this.#randomWrites()
    let commit: Omit<RegisterTransaction, 'complete'> | null = null
    const run = async (tx: Transaction): Promise<void> => {
      const invoke = world.next()
      const read = () => (random.chance(0.6) ? this.#readOne(tx) : this.#readSpan(tx))
      let reads: Reads = []
      commit = null
      for (let rounds = 1 + random.below(3); rounds > 0; rounds--) {
        reads = reads.concat(...(await Promise.all(random.chance(0.3) ? [read(), read()] : [read()])))
        // What an attempt has seen must have been true at one moment, even if it never commits.
        this.#record('ok', { invoke, reads, writes: [] })
        if (random.chance(0.3)) await world.jitter()
      }
      for (const write of writes) {
        const key = this.#keys[write.key]!
        if ('by' in write) tx.increment(key, write.by)
        else if (write.value === null) tx.delete(key)
        else tx.put(key, write.value)
      }
      if (writes.length > 0) commit = { invoke: world.next(), reads, writes }
    }
    const status = await caller.call('transaction', (db, options) => db.transaction(run, options))
    if (commit !== null) this.#record(status, commit)
  }

  async #readOne(reader: Reader): Promise<Reads> {
    const key = this.#world.random.pick(REGISTERS)
    return [{ key, value: (await reader.get<number>(this.#keys[key]!)) ?? null }]
  }

  async #readSpan(reader: Reader): Promise<Reads> {
    const { random } = this.#world
    const registers = REGISTERS.slice(random.pick(REGISTERS)).slice(0, 2 + random.below(2))
    const query = { start: `0${registers[0]}`, end: `0${registers.at(-1)! + 1}`, reverse: random.chance(0.3) }
    const found = new Map<unknown, number>()
    for await (const { key, value } of reader.scan<number>(query)) found.set(key, value)
    return registers.map((key) => ({ key, value: found.get(this.#keys[key]) ?? null }))
  }

  #randomWrites(): RegisterWrite[] {
    const world = this.#world
    return world.some(REGISTERS, 3).map((key) => {
      if (world.random.chance(0.3)) return { key, value: null }
      return world.random.chance(0.3) ? { key, by: 1 + world.random.below(9) } : { key, value: 1_000 * world.next() }
    })
  }

  #record(status: Status, transaction: Omit<RegisterTransaction, 'complete'>): void {
    if (status === 'fail') return
    this.#history.push({ ...transaction, complete: status === 'ok' ? this.#world.next() : Number.POSITIVE_INFINITY })
  }
}
