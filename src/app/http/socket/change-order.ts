import { BoundedSet } from '../../../common/base/bounded.js'
import { HoldfastError } from '../../../common/base/errors.js'

/**
 * Keeps the changes of one socket in order. A change is forwarded only once its predecessor has an *outcome*: a result
 * that every other attempt of that predecessor would get too. After any other error, the client may not learn of it, and
 * resend the predecessor, which would then run last.
 */
export class ChangeOrder {
  readonly #open = new Map<number, Promise<boolean>>()
  /** The latest changes with an outcome, whose answers may still be on their way. Forgetting one only costs a resend. */
  readonly #settled: BoundedSet<number>

  constructor(rememberedMax: number) {
    this.#settled = new BoundedSet(rememberedMax)
  }

  /** Registers a change, and returns the function to call when it has been answered. */
  begin(n: number): (hasOutcome: boolean) => void {
    let resolve: (hasOutcome: boolean) => void
    const answered = new Promise<boolean>((onAnswered) => {
      resolve = onAnswered
    })
    this.#open.set(n, answered)
    return (hasOutcome) => {
      this.#open.delete(n)
      if (hasOutcome) this.#settled.add(n)
      resolve(hasOutcome)
    }
  }

  /** @throws HoldfastError `OUT_OF_ORDER` unless the change `after` has, or gets, an outcome. */
  async awaitTurn({ n, after }: { n: number; after?: number | undefined }): Promise<void> {
    if (after === undefined || this.#settled.has(after)) return
    // Only a lower number is waited for, so that changes cannot wait for each other.
    if (after < n && (await this.#open.get(after))) return
    throw new HoldfastError('OUT_OF_ORDER', 'the preceding request has no outcome; send both again')
  }
}
