import { setTimeout as sleep } from 'node:timers/promises'
import type { BatchOperation, Holdfast } from '../../src/client/index.js'

/**
 * - torn commits: a commit drops its first write.
 * - lost updates: a commit validates nothing.
 * - write skew: a commit validates only the keys that it writes, as under snapshot isolation.
 * - read skew: each read sees the latest state.
 * - torn reads: the same, but only outside transactions and snapshots.
 * - stale gets: a plain get misses the last commit, which is serializable, but not strictly.
 * - one range: the ranges were never split.
 */
export type TransactionBug =
  'none' | 'torn commits' | 'lost updates' | 'write skew' | 'read skew' | 'torn reads' | 'stale gets' | 'one range'

/** A deleted key has the value undefined. */
type State = ReadonlyMap<string, unknown>

/** Long enough for transactions to overlap. */
const READ_MS = 5

/** An in-memory store with optimistic transactions and one deliberate bug, like `BuggyDb`. */
export class BuggyTransactions {
  readonly cluster: { ranges(): Promise<{ start: string }[]> }
  readonly #bug: TransactionBug
  #state: State = new Map()
  #previous: State = new Map()

  constructor(bug: TransactionBug, splitAt: readonly string[]) {
    this.#bug = bug
    this.cluster = { ranges: async () => (bug === 'one range' ? [] : splitAt.map((start) => ({ start }))) }
  }

  asHoldfast(): Holdfast {
    return this as unknown as Holdfast
  }

  async get(key: string): Promise<unknown> {
    return (this.#bug === 'stale gets' ? this.#previous : this.#state).get(key)
  }

  getMany(keys: string[]): Promise<unknown[]> {
    return this.#reader(new Map(), 'torn reads').getMany(keys)
  }

  scan(): AsyncIterable<object> {
    return this.#reader(new Map(), 'torn reads').scan()
  }

  async scanPage(): Promise<{ entries: object[] }> {
    return { entries: await Array.fromAsync(this.scan()) }
  }

  async batch(operations: readonly BatchOperation[]): Promise<void> {
    const state = new Map(this.#state)
    for (const each of operations) {
      if ('put' in each) state.set(String(each.put), each.value)
      if ('increment' in each)
        state.set(String(each.increment), Number(state.get(String(each.increment)) ?? 0) + each.by!)
    }
    this.#state = state
  }

  snapshot<T>(_: unknown, run: (reader: object) => Promise<T>): Promise<T> {
    return run(this.#reader(new Map()))
  }

  async transaction<T>(run: (tx: object) => Promise<T>): Promise<T> {
    const [reads, writes] = [new Map<string, unknown>(), new Map<string, unknown>()]
    const put = (key: string, value?: unknown) => writes.set(key, value)
    const result = await run({ ...this.#reader(reads), put, delete: put })
    if (writes.size === 0) return result
    const validated = this.#bug === 'lost updates' ? [] : [...(this.#bug === 'write skew' ? writes : reads).keys()]
    if (validated.some((key) => this.#state.get(key) !== reads.get(key))) return this.transaction(run)
    this.#previous = this.#state
    this.#state = new Map([...this.#state, ...[...writes].slice(this.#bug === 'torn commits' ? 1 : 0)])
    return result
  }

  /** With the bug `skewedBy`, each read sees the latest state. */
  #reader(reads: Map<string, unknown>, skewedBy: TransactionBug = 'read skew') {
    const start = this.#state
    const get = async (key: string): Promise<unknown> => {
      await sleep(READ_MS)
      reads.set(key, (this.#bug === skewedBy ? this.#state : start).get(key))
      return reads.get(key)
    }
    return {
      get,
      getMany: (keys: string[]) => Promise.all(keys.map(get)),
      async *scan() {
        for (const key of start.keys()) {
          const value = await get(key)
          if (value !== undefined) yield { key, value }
        }
      },
    }
  }
}
