import { onAbort } from '../../../../common/base/abort.js'

interface Waiter {
  readonly bytes: number
  grant(): void
}

/** A semaphore that counts bytes, and serves its waiters in order. A request above the limit is granted once it is alone. */
export class ByteBudget {
  readonly #bytesMax: number
  readonly #waiters = new Set<Waiter>()
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Resolves with a function that gives the bytes back, and must be called once. Rejects if `signal` aborts first. */
  reserve(bytes: number, signal?: AbortSignal): Promise<() => void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason)
      const release = () => {
        this.#usedBytes -= bytes
        this.#grant()
      }
      const stopListening = onAbort(signal, () => {
        this.#waiters.delete(waiter)
        this.#grant()
        reject(signal!.reason)
      })
      const waiter: Waiter = {
        bytes,
        grant() {
          stopListening()
          resolve(release)
        },
      }
      this.#waiters.add(waiter)
      this.#grant()
    })
  }

  /** Whether `reserve` would not have to wait. */
  hasRoomFor(bytes: number): boolean {
    return this.#waiters.size === 0 && this.#fits(bytes)
  }

  #fits(bytes: number): boolean {
    return this.#usedBytes === 0 || this.#usedBytes + bytes <= this.#bytesMax
  }

  #grant(): void {
    for (const waiter of this.#waiters) {
      if (!this.#fits(waiter.bytes)) return
      this.#waiters.delete(waiter)
      this.#usedBytes += waiter.bytes
      waiter.grant()
    }
  }
}
