import {
  type BatchOperation,
  ConditionFailedError,
  type Holdfast,
  HoldfastError,
  type PutOptions,
  type ReadOptions,
} from '../../src/client/index.js'

/** A bug that `BuggyDb` can have. */
export type Bug =
  | 'none'
  | 'lost writes'
  | 'duplicate writes'
  | 'phantom keys'
  | 'torn batches'
  | 'unordered scans'
  | 'stale reads'
  | 'incomplete scans'
  | 'stale followers'

interface Row {
  readonly value: string
  readonly version: number
}

/** How often the bug strikes. Rare kinds of call, such as scans and batches, use the higher probability. */
const PROBABILITY = { one: 0.05, many: 0.5 }

/**
 * An in-memory store with one deliberate bug, for testing that the workloads detect it:
 *
 * - lost writes: a put is acknowledged but not applied.
 * - duplicate writes: an increment or append is applied twice.
 * - phantom keys: a key appears that no client wrote.
 * - torn batches: a batch is applied only in part.
 * - unordered scans: a scan returns its entries in the wrong order.
 * - stale reads: a read returns an older value.
 * - incomplete scans: a scan omits an entry.
 * - stale followers: a follower read misses the last write.
 */
export class BuggyDb {
  readonly #rows = new Map<string, Row>()
  readonly #older = new Map<string, Row>()
  readonly #bug: Bug
  readonly #random: () => number
  #version = 0

  constructor(bug: Bug, random: () => number) {
    this.#bug = bug
    this.#random = random
  }

  /** The part of the SDK that workloads use. */
  asHoldfast(): Holdfast {
    return this as unknown as Holdfast
  }

  async get(key: string): Promise<string | undefined> {
    await yieldToEventLoop()
    if (this.#triggers('stale reads') && this.#older.has(key)) return this.#older.get(key)!.value
    return this.#rows.get(key)?.value
  }

  async getEntry(key: string, { consistency }: ReadOptions = {}): Promise<Row | undefined> {
    await yieldToEventLoop()
    return (consistency === 'follower' && this.#triggers('stale followers') ? this.#older : this.#rows).get(key)
  }

  async put(key: string, value: string, { ifAbsent, ifValue, signal }: PutOptions = {}): Promise<{ version: number }> {
    await yieldToEventLoop()
    if (signal?.aborted) throw new HoldfastError('OUTCOME_UNKNOWN', 'aborted')
    const row = this.#rows.get(key)
    if ((ifAbsent === true && row !== undefined) || (ifValue !== undefined && row?.value !== ifValue)) {
      const failed = { key, version: row?.version ?? 0 }
      throw new ConditionFailedError('a condition did not hold', [failed])
    }
    if (this.#triggers('phantom keys')) this.#set(`${key.slice(0, key.indexOf('/'))}/zzz`, 'nobody')
    if (this.#triggers('lost writes')) return { version: this.#version }
    this.#set(key, this.#triggers('duplicate writes') ? applyTwice(key, value) : value)
    return { version: this.#version }
  }

  async delete(key: string): Promise<{ deleted: boolean; version: number }> {
    await yieldToEventLoop()
    return { deleted: this.#rows.delete(key), version: ++this.#version }
  }

  async batch(operations: readonly BatchOperation[]): Promise<{ version: number }> {
    await yieldToEventLoop()
    const isTorn = this.#triggers('torn batches')
    for (const [index, operation] of operations.entries()) {
      if ('put' in operation && !(isTorn && index === 0)) this.#set(operation.put as string, operation.value as string)
    }
    return { version: this.#version }
  }

  async *scan({ prefix }: { prefix: string }): AsyncGenerator<{ key: string; value: string }> {
    await yieldToEventLoop()
    const entries = [...this.#rows]
      .filter(([key]) => key.startsWith(prefix))
      .map(([key, { value }]) => ({ key, value }))
      .sort((a, b) => (a.key < b.key ? -1 : 1))
    if (entries.length > 1 && this.#triggers('unordered scans')) entries.reverse()
    if (entries.length > 1 && this.#triggers('incomplete scans')) entries.shift()
    yield* entries
  }

  #triggers(bug: Bug): boolean {
    const probability =
      bug === 'torn batches' || bug === 'incomplete scans' || bug === 'stale followers' || bug === 'unordered scans'
        ? PROBABILITY.many
        : PROBABILITY.one
    return this.#bug === bug && this.#random() < probability
  }

  #set(key: string, value: string): void {
    const before = this.#rows.get(key)
    if (before !== undefined) this.#older.set(key, before)
    this.#rows.set(key, { value, version: ++this.#version })
  }
}

function applyTwice(key: string, value: string): string {
  if (key.startsWith('counter/')) return String(Number(value) + 1)
  return key.startsWith('append/') ? `${value},${value.split(',').at(-1)}` : value
}

function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
