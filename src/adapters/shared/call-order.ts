import { HoldfastError } from '../../client/index.js'

/**
 * The client keeps the order of single requests on a key. This extends that order to calls that take several requests,
 * for frameworks that do not await one call before they make the next.
 */
export class CallOrder {
  /** The end of the last exclusive call on each key that has one in progress. It resolves to the call's error, if any. */
  readonly #ends = new Map<string, Promise<unknown>>()

  /**
   * Starts `call` once the exclusive calls that were made before it on `key` have ended. If they could not reach the
   * cluster, it fails with them. Otherwise each would wait for its own timeout in turn, and the queue would only grow.
   */
  after<T>(key: string, call: () => Promise<T>): Promise<T> {
    const start = (earlierError: unknown): Promise<T> => {
      if (!isOutage(earlierError)) return call()
      const message = 'the call was not sent, because an earlier one on the same key could not reach the cluster'
      throw new HoldfastError('UNAVAILABLE', message, { mayHaveBeenApplied: false })
    }
    return this.#ends.get(key)?.then(start) ?? call()
  }

  /** Like `after`, and later calls on `key` wait for this one. */
  exclusive<T>(key: string, call: () => Promise<T>): Promise<T> {
    const result = this.after(key, call)
    const release = (error?: unknown): unknown => {
      if (this.#ends.get(key) === end) this.#ends.delete(key)
      return error
    }
    const end = result.then(() => release(), release)
    this.#ends.set(key, end)
    return result
  }
}

function isOutage(error: unknown): boolean {
  return error instanceof HoldfastError && (error.code === 'UNAVAILABLE' || error.code === 'OUTCOME_UNKNOWN')
}
