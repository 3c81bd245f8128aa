import type { Clock } from '../../../../common/base/ports.js'
import { ByteBudget } from './byte-budget.js'

/**
 * How long an unused value stays. It is enough for the next request of a series, such as that for a result's next
 * chunk.
 */
const LINGER_MS = 1_000

interface CacheEntry {
  readonly loaded: Promise<unknown>
  users: number
  /** Gives the entry's bytes back to the budget. It does nothing until they have been reserved. */
  release(): void
  cancelExpiry(): void
}

/**
 * Shares the large values of workflow runs among the requests that need them at about the same time. Nothing is evicted
 * to make room: while the cache is full, a new load waits until other values have expired.
 */
export class ValueCache {
  readonly #clock: Clock
  readonly #budget: ByteBudget
  readonly #entries = new Map<string, CacheEntry>()

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock
    this.#budget = new ByteBudget(bytesMax)
  }

  /** Calls `action` with the value, which it must not change. The value counts as used until `action` has ended. */
  async use<Value, Result>(
    { name, bytes, load }: { readonly name: string; readonly bytes: number; load(): Promise<Value> },
    action: (value: Value) => Result | Promise<Result>,
  ): Promise<Result> {
    const entry = this.#entries.get(name) ?? this.#add(name, bytes, load)
    entry.cancelExpiry()
    entry.users++
    try {
      return await action((await entry.loaded) as Value)
    } finally {
      entry.users--
      if (entry.users === 0 && this.#entries.get(name) === entry)
        entry.cancelExpiry = this.#clock.setTimer(LINGER_MS, () => this.#remove(name))
    }
  }

  #add(name: string, bytes: number, load: () => Promise<unknown>): CacheEntry {
    const reserveAndLoad = async () => {
      const release = await this.#budget.reserve(bytes)
      entry.release = release
      return load().catch((error: unknown) => {
        this.#remove(name)
        throw error
      })
    }
    const entry: CacheEntry = { loaded: reserveAndLoad(), users: 0, release() {}, cancelExpiry() {} }
    this.#entries.set(name, entry)
    return entry
  }

  #remove(name: string): void {
    this.#entries.get(name)!.release()
    this.#entries.delete(name)
  }
}
