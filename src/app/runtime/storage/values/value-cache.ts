import type { Clock } from '../../../../common/base/ports.js'
import { ByteBudget } from './byte-budget.js'

/** Long enough for a caller to ask for the next chunk of a result, or for a map to start its next child. */
const LINGER_MS = 1_000

interface CacheEntry {
  readonly loaded: Promise<unknown>
  users: number
  release(): void
  cancelExpiry(): void
}

/** Shares loaded values among the requests that need them at about the same time. Loads wait while it is full. */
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
