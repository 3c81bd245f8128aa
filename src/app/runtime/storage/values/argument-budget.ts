import { ByteBudget } from './byte-budget.js'

const RESERVED_RATIO = 1 / 4

/**
 * Bounds the large arguments of the running tasks.
 *
 * A task holds its arguments for as long as it runs. So when the shared part is full, the tasks that have none of it use a
 * reserve. Otherwise a task whose provider is down would stop all others, and one that awaits another would deadlock.
 */
export class ArgumentBudget {
  readonly #bytesMax: number
  readonly #shared: ByteBudget
  readonly #reserved: ByteBudget
  /** By task, how many of its attempts have their arguments in the shared part. */
  readonly #holders = new Map<string, number>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
    this.#shared = new ByteBudget((1 - RESERVED_RATIO) * bytesMax)
    this.#reserved = new ByteBudget(RESERVED_RATIO * bytesMax)
  }

  /** Like `ByteBudget.reserve`. */
  async reserve(task: string, bytes: number, signal: AbortSignal): Promise<() => void> {
    signal.throwIfAborted()
    const hasRoom = this.#shared.hasRoomFor(bytes)
    // Each part admits one value of any size, and a host may not survive two huge ones.
    const mayUseReserve = (this.#holders.get(task) ?? 0) === 0 && bytes <= this.#bytesMax
    if (!hasRoom && mayUseReserve) return this.#reserved.reserve(bytes, signal)
    const granted = this.#shared.reserve(bytes, signal)
    // An attempt that need not wait is counted at once, because the next one may come in the same tick.
    if (!hasRoom) await granted
    this.#count(task, 1)
    const release = await granted
    return () => {
      this.#count(task, -1)
      release()
    }
  }

  #count(task: string, change: 1 | -1): void {
    this.#holders.set(task, (this.#holders.get(task) ?? 0) + change)
  }
}
