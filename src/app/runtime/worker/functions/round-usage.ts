import { ROUND_BYTES_MAX, ROUND_STEPS_MAX } from '../../../model/workflow/rows/journal.js'

/** Once a round has used this share of its limits, an update that was refused this often is no longer admitted. */
const FLOOD = { share: 3 / 4, refusals: 100 }

/**
 * How much of its round a workflow function has used. Refused updates fill the journal too, but their senders must not
 * be able to stop the run (decision 0188).
 */
export class RoundUsage {
  steps = 0
  /** The total size of the outcomes that the function has received. */
  bytes = 0
  #refusals = 0
  readonly #refusalsByName = new Map<string, number>()

  get isHalfUsed(): boolean {
    return this.#share >= 1 / 2
  }

  get isExhausted(): boolean {
    return this.steps - this.#refusals > ROUND_STEPS_MAX || this.bytes > ROUND_BYTES_MAX
  }

  countRefusal(update: string): void {
    this.#refusals++
    this.#refusalsByName.set(update, this.#refusalsOf(update) + 1)
  }

  isFloodedBy(update: string): boolean {
    return this.#share >= FLOOD.share && this.#refusalsOf(update) >= FLOOD.refusals
  }

  get #share(): number {
    return Math.max(this.steps / ROUND_STEPS_MAX, this.bytes / ROUND_BYTES_MAX)
  }

  #refusalsOf(update: string): number {
    return this.#refusalsByName.get(update) ?? 0
  }
}
