import { createHash } from 'node:crypto'
import { ConditionFailedError, type Holdfast, HoldfastError } from '../../src/client/index.js'

const DIFFERENCES_SHOWN_MAX = 5

/** Values are derived from keys, so that a ledger of many writes stays small. */
export function valueFor(key: string, bytes: number): string {
  const head = `<${key}>${createHash('sha256').update(key).digest('base64')}`
  return head.repeat(Math.ceil(bytes / head.length)).slice(0, Math.max(bytes, head.length))
}

interface Counter {
  acknowledged: number
  /** Number of increments with unknown outcome. */
  unknown: number
}

/**
 * Performs unique writes and counter increments, records which were acknowledged, and later compares that record with
 * the store. It detects lost and duplicated writes in runs that are too large for a linearizability check.
 */
export class Ledger {
  readonly valueBytes: number
  readonly acknowledged = new Set<string>()
  /** Writes with unknown outcome. */
  readonly unknown = new Set<string>()
  readonly counters = new Map<string, Counter>()
  /** Number of calls that failed and were definitely not applied. */
  rejected = 0

  constructor(valueBytes: number) {
    this.valueBytes = valueBytes
  }

  get acknowledgedIncrements(): number {
    return [...this.counters.values()].reduce((sum, { acknowledged }) => sum + acknowledged, 0)
  }

  get unknownCount(): number {
    return [...this.counters.values()].reduce((sum, { unknown }) => sum + unknown, this.unknown.size)
  }

  async write(db: Holdfast, key: string): Promise<void> {
    try {
      await db.put(key, valueFor(key, this.valueBytes))
      this.acknowledged.add(key)
    } catch (error) {
      if (this.#classifyFailure(error)) this.unknown.add(key)
    }
  }

  /** Tries once to increment a counter by compare-and-set. Losing the race to another client is not an error. */
  async increment(db: Holdfast, key: string): Promise<void> {
    let counter = this.counters.get(key)
    if (counter === undefined) {
      counter = { acknowledged: 0, unknown: 0 }
      this.counters.set(key, counter)
    }
    try {
      const entry = await db.getEntry<number>(key)
      await db.put(key, (entry?.value ?? 0) + 1, { ifVersion: entry?.version ?? 0 })
      counter.acknowledged++
    } catch (error) {
      if (error instanceof ConditionFailedError) return
      if (this.#classifyFailure(error)) counter.unknown++
    }
  }

  /**
   * Compares `rows` with the recorded writes under `prefix`, and describes the differences. No write may be in flight.
   */
  async check(rows: AsyncIterable<{ key: unknown; value: unknown }>, prefix: string): Promise<string[]> {
    const differences = new Differences()
    const missing = new Set([...this.acknowledged].filter((key) => key.startsWith(prefix)))
    for await (const { key, value } of rows) {
      if (typeof key !== 'string' || !key.startsWith(prefix)) continue
      if (!missing.delete(key) && !this.unknown.has(key)) differences.add(`unexpected: ${key}`)
      else if (value !== valueFor(key, this.valueBytes)) differences.add(`wrong value: ${key}: ${preview(value)}`)
    }
    for (const key of missing) differences.add(`missing: ${key}`)
    return differences.list()
  }

  async checkCounters(db: Holdfast): Promise<string[]> {
    const differences = new Differences()
    for (const [key, { acknowledged, unknown }] of this.counters) {
      const actual = (await db.get<number>(key)) ?? 0
      if (actual >= acknowledged && actual <= acknowledged + unknown) continue
      differences.add(
        `counter ${key}: ${acknowledged} increments acknowledged, ${unknown} unknown, its value is ${actual}`,
      )
    }
    return differences.list()
  }

  #classifyFailure(error: unknown): boolean {
    if (!(error instanceof HoldfastError)) throw error
    if (!error.mayHaveBeenApplied) this.rejected++
    return error.mayHaveBeenApplied
  }
}

class Differences {
  readonly #shown: string[] = []
  #count = 0

  add(difference: string): void {
    this.#count++
    if (this.#shown.length < DIFFERENCES_SHOWN_MAX) this.#shown.push(difference)
  }

  list(): string[] {
    const more = this.#count - this.#shown.length
    return more === 0 ? this.#shown : [...this.#shown, `… and ${more} more`]
  }
}

function preview(value: unknown): string {
  return (JSON.stringify(value) ?? 'undefined').slice(0, 60)
}

/** A set of concurrent loops that each repeat a call until they are stopped. */
export class CallLoops {
  #isStopped = false
  #running: Promise<unknown> = Promise.resolve()

  start(count: number, call: (caller: number, n: number) => Promise<void>): void {
    this.#isStopped = false
    const loop = async (caller: number): Promise<void> => {
      for (let n = 0; !this.#isStopped; n++) await call(caller, n)
    }
    this.#running = Promise.all(Array.from({ length: count }, (_, caller) => loop(caller)))
    // `stop` rethrows the error. Until then it must not count as an unhandled rejection.
    this.#running.catch(() => {})
  }

  /** Resolves when no calls are in progress; rejects with a caller's error. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }
}
