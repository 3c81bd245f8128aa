import { MissingEntityError, type Outcome, unwrapOutcome } from '../../model/entity/outcome.js'
import { applyEdit, reuseEqualParts } from '../../model/entity/patch/apply-edit.js'
import { parseEdit, replacementText } from '../../model/entity/patch/edit-writer.js'
import { decode } from '../../model/entity/values.js'
import type { ViewStep, ViewUpdate } from '../base/messages.js'

/** The value of a view at one position. `notFound` stands in for it while the entity does not exist. */
type ViewResult =
  | { readonly value: unknown; readonly notFound?: undefined }
  | { readonly value: undefined; readonly notFound: true }

/**
 * The steps from a watcher's value of a view to the newest one. A step is either an *edit* (a JSON patch of the value
 * before) or an *outcome* (a whole value, or the view's error). Watchers with the same value share one `ViewChange`, so
 * the steps are converted only once: to JSON for sockets by `edits`, or to values by `valuesAfter`.
 */
export class ViewChange {
  /**
   * Whether the steps come from another feed than the watcher's value did. There is a new feed after the entity has
   * moved to another host.
   */
  readonly isNewFeed: boolean
  /** Whether `edits()` starts by replacing the whole value. */
  readonly isReplacement: boolean
  /** The feed that the steps come from, or null if they are a refusal. */
  readonly feed: string | null
  readonly #steps: readonly ViewStep[]
  /** The result after each step, as far as a watcher has needed it. */
  readonly #results: ViewResult[] = []
  #edits: string | undefined

  constructor({ feed, steps }: Pick<ViewUpdate, 'feed' | 'steps'>, isNewFeed: boolean) {
    this.feed = feed
    this.#steps = steps
    this.isNewFeed = isNewFeed
    this.isReplacement = steps.some((step) => 'outcome' in step)
  }

  /** The position in the feed to which the steps lead. */
  get position(): number {
    return this.#steps.at(-1)!.position
  }

  /** Returns the edits as JSON, separated by commas. Throws the view's error if that is its newest result. */
  edits(): string {
    if (this.#edits !== undefined) return this.#edits
    // An outcome replaces the whole value, so the steps before the last one do not matter.
    const lastOutcomeAt = this.#steps.findLastIndex((step) => 'outcome' in step)
    const steps = this.#steps.slice(Math.max(0, lastOutcomeAt))
    this.#edits = steps.map((step) => ('edit' in step ? step.edit : replacementText(replyOf(step.outcome)))).join()
    return this.#edits
  }

  /**
   * Yields the result after each step, starting from the watcher's own value `base`. It throws at a step that has the
   * view's error. The values are shared, and must not be modified.
   */
  *valuesAfter(base: unknown): Generator<ViewResult & { readonly position: number }> {
    let value = base
    for (const [at, step] of this.#steps.entries()) {
      const result = this.#results[at] ?? applyStep(value, step)
      this.#results[at] = result
      value = result.value
      yield { position: step.position, ...result }
    }
  }
}

function applyStep(value: unknown, step: ViewStep): ViewResult {
  if ('edit' in step) return { value: applyEdit(value, parseEdit(step.edit)) }
  try {
    return { value: reuseEqualParts(value, replyOf(step.outcome)) }
  } catch (error) {
    if (error instanceof MissingEntityError) return { value: undefined, notFound: true }
    throw error
  }
}

function replyOf(outcome: Uint8Array): unknown {
  return unwrapOutcome(decode<Outcome>(outcome))
}
