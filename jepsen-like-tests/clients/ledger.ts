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

/** Records the acknowledged writes of a load: unique writes, and counters with conditional increments. */
export class Ledger {
  readonly valueBytes: number
  readonly acknowledged = new Set<string>()
  /** Writes with unknown outcome. */
  readonly unknown = new Set<string>()
  readonly counters = new Map<string, Counter>()
  /** Number of refusals, which are certainly not applied. */
  refused = 0

  constructor(valueBytes: number) {
    this.valueBytes = valueBytes
  }

  get acknowledgedIncrements(): number {
    return [...this.counters.values()].reduce((sum, { acknowledged }) => sum + acknowledged, 0)
  }

  get unknowns(): number {
    return [...this.counters.values()].reduce((sum, { unknown }) => sum + unknown, this.unknown.size)
  }

  async write(db: Holdfast, key: string): Promise<void> {
    try {
      await db.put(key, valueFor(key, this.valueBytes))
      this.acknowledged.add(key)
    } catch (error) {
      if (this.#mayBeDone(error)) this.unknown.add(key)
    }
  }

  /** Reads the counter and writes the next number on condition that it is unchanged; another caller may have been faster. */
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
      if (this.#mayBeDone(error)) counter.unknown++
    }
  }

  /** The differences to the acknowledged unique writes whose keys begin with `prefix`. No calls may be in progress. */
  async check(rows: AsyncIterable<{ key: unknown; value: unknown }>, prefix: string): Promise<string[]> {
    const differences = new Differences()
    const missing = new Set([...this.acknowledged].filter((key) => key.startsWith(prefix)))
    for await (const { key, value } of rows) {
      if (typeof key !== 'string' || !key.startsWith(prefix)) continue
      if (!missing.delete(key) && !this.unknown.has(key)) differences.add(`unexpected: ${key}`)
      else if (value !== valueFor(key, this.valueBytes)) differences.add(`wrong value: ${key}: ${short(value)}`)
    }
    for (const key of missing) differences.add(`missing: ${key}`)
    return differences.list()
  }

  async checkCounters(db: Holdfast): Promise<string[]> {
    const differences = new Differences()
    for (const [key, { acknowledged, unknown }] of this.counters) {
      const stands = (await db.get<number>(key)) ?? 0
      if (stands >= acknowledged && stands <= acknowledged + unknown) continue
      differences.add(
        `counter ${key}: ${acknowledged} increments acknowledged, ${unknown} unknown, its value is ${stands}`,
      )
    }
    return differences.list()
  }

  #mayBeDone(error: unknown): boolean {
    if (!(error instanceof HoldfastError)) throw error
    if (!error.mayHaveBeenApplied) this.refused++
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

function short(value: unknown): string {
  return (JSON.stringify(value) ?? 'undefined').slice(0, 60)
}

/** Callers that repeat a given call until they are stopped. */
export class Callers {
  #isStopped = false
  #running: Promise<unknown> = Promise.resolve()

  start(count: number, call: (caller: number, n: number) => Promise<void>): void {
    this.#isStopped = false
    const loop = async (caller: number): Promise<void> => {
      for (let n = 0; !this.#isStopped; n++) await call(caller, n)
    }
    this.#running = Promise.all(Array.from({ length: count }, (_, caller) => loop(caller)))
    // Handled in `stop`; an earlier failure must not count as unhandled.
    this.#running.catch(() => {})
  }

  /** Resolves when no calls are in progress; rejects with a caller's error. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }
}
