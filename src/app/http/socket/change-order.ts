import { BoundedSet } from '../../../common/base/bounded.js'
import { HoldfastError } from '../../../common/base/errors.js'

/**
 * Keeps the *changes* of one socket in order. A change is a request with an effect, such as a command or a signal. It
 * has a number `n`, and names its predecessor in `after`.
 *
 * A change runs only once its predecessor has a final outcome, which a retry would get too. Suppose that change 1 times
 * out, and change 2 ran anyway. The client would resend 1, which could then take effect after 2.
 */
export class ChangeOrder {
  /** The unanswered changes, by number. Each promise resolves with whether the change has got an outcome. */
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
