import type { AppLimits } from '../../../model/entity/limits.js'

/** The assumed size of a suspended function, apart from the results that it has received. */
const EXECUTION_BYTES = 8 * 1024

/**
 * Keeps the suspended executions of a worker, so that a job replays only the turns that other workers have taken since.
 * It must hold only executions whose turns are all committed.
 */
export class ExecutionCache<T extends { readonly bytes: number }> {
  readonly #limits: AppLimits
  /** Least recently used first. */
  readonly #suspended = new Map<string, { readonly value: T; readonly bytes: number }>()
  /** The replies to reports that may suspend an execution. */
  readonly #replies = new Map<string, Promise<unknown>>()
  #bytes = 0

  constructor(limits: AppLimits) {
    this.#limits = limits
  }

  /** Makes `take` wait until `reply` has resolved, because the next job can overtake the reply to its predecessor. */
  expect(key: string, reply: Promise<unknown>): void {
    const done: Promise<unknown> = reply.then(() => this.#replies.get(key) === done && this.#replies.delete(key))
    this.#replies.set(key, done)
  }

  put(key: string, value: T): void {
    this.#remove(key)
    const bytes = EXECUTION_BYTES + value.bytes
    this.#suspended.set(key, { value, bytes })
    this.#bytes += bytes
    for (const oldest of this.#suspended.keys()) {
      if (!this.#limits.exceeds('executionBytesMax', this.#bytes)) return
      this.#remove(oldest)
    }
  }

  async take(key: string): Promise<T | undefined> {
    await this.#replies.get(key)
    return this.#remove(key)
  }

  #remove(key: string): T | undefined {
    const entry = this.#suspended.get(key)
    this.#suspended.delete(key)
    this.#bytes -= entry?.bytes ?? 0
    return entry?.value
  }
}
