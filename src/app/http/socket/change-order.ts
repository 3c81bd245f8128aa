import { BoundedSet } from '../../../common/base/bounded.js'
import { shedError } from '../../runtime/base/messages.js'
import { RefusalError } from '../errors.js'

type Answer = 'outcome' | 'shed' | 'noOutcome'

/**
 * Keeps the *changes* of one socket in order. A change is a request with an effect, such as a command or a signal. It
 * has a number `n`, and names its predecessor in `after`.
 *
 * A change runs only once its predecessor has a final outcome, which a retry would get too. Suppose that change 1 times
 * out, and change 2 ran anyway. The client would resend 1, which could then take effect after 2.
 */
export class ChangeOrder {
  /** The unanswered changes, by number. */
  readonly #open = new Map<number, Promise<Answer>>()
  /** The latest changes with an outcome, whose answers may still be on their way. Forgetting one only costs a resend. */
  readonly #settled: BoundedSet<number>

  constructor(rememberedMax: number) {
    this.#settled = new BoundedSet(rememberedMax)
  }

  /** Registers a change, and returns the function to call when it has been answered. */
  begin(n: number): (answer: Answer) => void {
    const { promise: answered, resolve } = Promise.withResolvers<Answer>()
    this.#open.set(n, answered)
    return (answer) => {
      this.#open.delete(n)
      if (answer === 'outcome') this.#settled.add(n)
      resolve(answer)
    }
  }

  /** @throws HoldfastError `OUT_OF_ORDER` or `OVERLOADED`, unless the change `after` has, or gets, an outcome. */
  async awaitTurn({ n, after }: { n: number; after?: number | undefined }): Promise<void> {
    if (after === undefined || this.#settled.has(after)) return
    // Only a lower number is waited for, so that changes cannot wait for each other.
    const answer = after < n ? await this.#open.get(after) : undefined
    if (answer === 'outcome') return
    // Otherwise the browser would send its whole backlog again, outside of its retry budget.
    if (answer === 'shed') throw shedError()
    throw new RefusalError('OUT_OF_ORDER', 'the preceding request has no outcome; send both again')
  }
}
