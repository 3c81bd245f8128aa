import { HoldfastError } from '../../common/base/errors.js'

/**
 * Counts a client's running operations of one kind, such as its transactions. Each holds timers and state of its own
 * before admission control sees a request, so a burst of them must be refused earlier.
 */
export class OpenOperations {
  readonly #what: string
  readonly #countMax: number
  #count = 0
  /** One error serves all refusals until there is room again, because each stack trace takes about a kilobyte. */
  #refusal: HoldfastError | null = null

  /** `what` is the plural that names the operations in errors. */
  constructor(what: string, countMax: number) {
    this.#what = what
    this.#countMax = countMax
  }

  /** @throws HoldfastError `OVERLOADED` if the limit is reached. */
  expectRoom(): void {
    if (this.#count < this.#countMax) return
    const message = `this client has ${this.#count} ${this.#what} already; await some before starting more`
    this.#refusal ??= new HoldfastError('OVERLOADED', message)
    throw this.#refusal
  }

  /** Counts an operation while it runs. Throws like `expectRoom`, without starting it. */
  run<T>(operation: () => Promise<T>): Promise<T> {
    this.expectRoom()
    return this.#runCounted(operation)
  }

  async #runCounted<T>(operation: () => Promise<T>): Promise<T> {
    this.#count++
    try {
      return await operation()
    } finally {
      this.#count--
      this.#refusal = null
    }
  }
}
