import type { JournalOutcome } from '../../../model/workflow/api/types.js'
import type { ReadyOutcome } from '../../../model/workflow/jobs/function-protocol.js'
import { digest, hashOfBytes, hashOfValue } from '../../../model/workflow/state/digest.js'
import { hashInAnyOrder } from '../../../model/workflow/state/sent-input.js'
import { hashOf } from '../../../model/workflow/state/value-hash.js'
import { isGeneratedChildId } from '../../../model/workflow/steps/children.js'
import { type Reaction, shareOneJoin } from './step-promise.js'

/** About what an entry of a `Map` with a short key takes in memory. */
const ENTRY_BYTES = 80
/** How many different items of maps a round remembers. */
export const COUNTED_ITEMS_MAX = 500_000

export interface DeliveredOutcome extends JournalOutcome, Pick<ReadyOutcome, 'encoded'> {
  /** A restart delivers this outcome for the second time. */
  readonly isRedelivery?: true
  /** This update has made an earlier execution fail, and is to be refused with that error. */
  readonly failedWith?: { readonly error: unknown }
}

interface RoundStart {
  readonly input: unknown
  readonly isContinued?: boolean
  readonly keepsRulesOf09?: boolean | undefined
}

/**
 * Derives the causes of the steps of one execution of a workflow function (decision 0146). If a run is repeated after a
 * restore from a backup, the same work must get the same cause, and different work a different one.
 *
 * For most steps, the name and the arguments say what they are for. An inline step (`ctx.step`) has no arguments, and
 * its body can use any variable. So it is known to do the same work only if the function has the same *history*: the
 * same input, and the same outcomes in the same order. The order does not count within a *join*: consecutive outcomes
 * that go straight into one `Promise.all`, which hides their order from the function.
 */
export class StepCauses {
  /**
   * The cause of the current round, which is part of every step's cause. It need not be set for a replay, because the
   * run has stored the causes of replayed steps.
   */
  round = ''
  /**
   * Whether the function has received anything other than the run's own input, and so may see something else after a
   * restore.
   */
  mayHistoryDiffer = false
  readonly #uses = new Map<string, number>()
  /** How many items the round's maps had, by the hash of their workflow and value. */
  readonly #itemCounts = new Map<string, number>()
  #history = ''
  /** The outcomes of the current join, which are not part of `#history` yet. */
  #unordered: string[] = []
  #lastReaction: Reaction | undefined

  /** The memory that the items of maps take here, which the size of the journal does not bound. */
  get bytes(): number {
    return this.#itemCounts.size * ENTRY_BYTES
  }

  get canCountItems(): boolean {
    return this.#itemCounts.size < COUNTED_ITEMS_MAX
  }

  /** Counts the items of a map, and returns its `StepSpec.earlierOccurrences`. */
  countItems(workflow: string, items: readonly unknown[]): number[] {
    const hashes = Array.from(items, (item) => hashOf([workflow, item]))
    const countOf = (hash: string) => this.#itemCounts.get(hash) ?? 0
    const earlier = hashes.map(countOf)
    for (const hash of hashes) this.#itemCounts.set(hash, countOf(hash) + 1)
    return earlier.slice(0, earlier.findLastIndex((count) => count > 0) + 1)
  }

  /** Returns the cause of a step with this description. Equal steps are numbered, so that each gets its own cause. */
  fromDescription(...parts: readonly (string | undefined)[]): string {
    const description = JSON.stringify(parts)
    const use = this.#uses.get(description) ?? 0
    this.#uses.set(description, use + 1)
    return digest(this.round, description, use)
  }

  /** Returns a cause that depends on the history. `name` must be unique among the calls between two outcomes. */
  fromHistory(name: string): string {
    this.#endJoin()
    return digest(this.round, this.#history, name)
  }

  /** The run's cause covers its first input as it was sent. What a schema has made of that may differ after a restore. */
  onStart({ input, isContinued, keepsRulesOf09 }: RoundStart): void {
    if (!keepsRulesOf09) this.#history = hashOfValue(input)
    else if (isContinued) this.#history = hashInAnyOrder(input)
  }

  /** `reaction` is the `soleReaction` of the step's promise. */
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

/**
 * Takes a child's generated id out of a subject, as in `{ subject: ctx.runId }`. The id of a map's child depends on the
 * whole list, which may differ after a restore. The cause of the round identifies the child without it.
 */
export function withoutGeneratedId(subject: string, runId: string): string {
  return isGeneratedChildId(runId) ? subject.replaceAll(runId, '#runId') : subject
}

/** Leaves out stack traces and the ids of updates, which differ although the outcome is the same. */
function contentOf({ value, encoded, bytes, error, cancelled }: DeliveredOutcome): string {
  if (cancelled !== undefined) return `cancelled by ${cancelled.reason}`
  if (error !== undefined) return `failed with ${hashOfValue([error.name, error.code, error.message, error.fields])}`
  // An encoded result is wrapped in an array. Without the array's one-byte header, it hashes like the value itself.
  if (encoded !== undefined) return hashOfBytes(encoded.subarray(1))
  return bytes === 0 ? 'timed out' : hashOfValue(value)
}
