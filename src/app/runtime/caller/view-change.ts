import { type Outcome, unwrapOutcome } from '../../model/entity/outcome.js'
import { applyEdit, reuseEqualParts } from '../../model/entity/patch/apply-edit.js'
import { parseEdit, replacementText } from '../../model/entity/patch/edit-writer.js'
import { decode } from '../../model/entity/values.js'
import type { ViewStep } from '../base/messages.js'

/** The way from a watcher's value to the newest. Watchers with the same value share one, so it is converted once. */
export class ViewChange {
  /** Whether the change comes from another feed than the one before, as after the entity has moved to another host. */
  readonly isNewFeed: boolean
  /** Whether `edits()` starts by replacing the whole value. */
  readonly isReplacement: boolean
  readonly #steps: readonly ViewStep[]
  readonly #values: unknown[] = []
  #edits: string | undefined

  constructor(steps: readonly ViewStep[], isNewFeed: boolean) {
    this.#steps = steps
    this.isNewFeed = isNewFeed
    this.isReplacement = steps.some((step) => 'outcome' in step)
  }

  /** Returns the edits as JSON, separated by commas. Throws the view's error if that is its newest result. */
  edits(): string {
    if (this.#edits !== undefined) return this.#edits
    const lastOutcomeAt = this.#steps.findLastIndex((step) => 'outcome' in step)
    const steps = this.#steps.slice(Math.max(0, lastOutcomeAt))
    this.#edits = steps.map((step) => ('edit' in step ? step.edit : replacementText(replyOf(step.outcome)))).join()
    return this.#edits
  }

  /** Yields each value after `base`, which is the watcher's own, and throws at an error. They must not be modified. */
  *valuesAfter(base: unknown): Generator<{ position: number; value: unknown }> {
    let value = base
    for (const [at, step] of this.#steps.entries()) {
      if (at === this.#values.length) this.#values.push(applyStep(value, step))
      value = this.#values[at]
      yield { position: step.position, value }
    }
  }
}

function applyStep(value: unknown, step: ViewStep): unknown {
  if ('edit' in step) return applyEdit(value, parseEdit(step.edit))
  return reuseEqualParts(value, replyOf(step.outcome))
}

function replyOf(outcome: Uint8Array): unknown {
  return unwrapOutcome(decode<Outcome>(outcome))
}
