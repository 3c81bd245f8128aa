import type { JournalOutcome } from '../../../model/workflow/api/types.js'
import type { ReadyOutcome } from '../../../model/workflow/jobs/function-protocol.js'
import { digest, hashOfBytes, hashOfValue } from '../../../model/workflow/state/digest.js'
import { type Reaction, shareOneJoin } from './step-promise.js'

export type DeliveredOutcome = JournalOutcome & Pick<ReadyOutcome, 'encoded'>

/**
 * Derives the causes of the steps of one execution (decision 0147).
 *
 * Arguments say what a step is for. The body of an inline step can use any variable instead, so it is known to do the same
 * work only if the function has the same *history*: the same input, and the same outcomes in the same order.
 */
export class StepCauses {
  /** See `roundCauseOf`. Only live turns depend on it, because the run has stored the causes of the others. */
  round = ''
  /** Whether the function has received anything but the run's own input, and so may see something else after a restore. */
  mayHistoryDiffer = false
  readonly #uses = new Map<string, number>()
  #history = ''
  /** The hashes of the latest outcomes, if all went straight into one `Promise.all`, which hides their order. */
  #unordered: string[] = []
  #lastReaction: Reaction | undefined

  /** Returns the cause of a step with this description. Equal steps are interchangeable, so their order does not matter. */
  fromDescription(...parts: readonly (string | undefined)[]): string {
    const description = JSON.stringify(parts)
    const use = this.#uses.get(description) ?? 0
    this.#uses.set(description, use + 1)
    return digest(this.round, description, use)
  }

  /** `name` must be unique within the turn. */
  fromHistory(name: string): string {
    this.#endJoin()
    return digest(this.round, this.#history, name)
  }

  onStart(input: unknown): void {
    this.#history = hashOfValue(input)
  }

  /** `reaction` is the step's `soleReaction`. */
  onOutcome(outcome: DeliveredOutcome, reaction: Reaction | undefined): void {
    this.mayHistoryDiffer = true
    const ownReaction = outcome.error === undefined && outcome.cancelled === undefined ? reaction : undefined
    if (!shareOneJoin(this.#lastReaction, ownReaction)) this.#endJoin()
    this.#lastReaction = ownReaction
    this.#unordered.push(`${outcome.step} ${contentOf(outcome)}`)
  }

  #endJoin(): void {
    if (this.#unordered.length === 0) return
    this.#history = digest(this.#history, ...this.#unordered.sort())
    this.#unordered = []
  }
}

/** Leaves out stack traces and the ids of updates, which differ although the outcome is the same. */
function contentOf({ value, encoded, bytes, error, cancelled }: DeliveredOutcome): string {
  if (cancelled !== undefined) return `cancelled by ${cancelled.reason}`
  if (error !== undefined) return `failed with ${hashOfValue([error.name, error.code, error.message, error.fields])}`
  if (encoded !== undefined) return hashOfBytes(encoded.subarray(1))
  return bytes === 0 ? 'timed out' : hashOfValue(value)
}
