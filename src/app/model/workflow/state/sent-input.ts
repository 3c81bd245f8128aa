/**
 * A run keeps only what its `input` schema has returned (decision 0186), because a schema may hash or strip a secret. A hash
 * stands for what was sent: it recognizes a repeated start, and gives a run the same keys after a restore, even if the
 * schema adds a random salt.
 */

import { withSortedKeys } from '../../entity/values/checked-hash.js'
import { droppedFieldsOf } from '../../entity/values/dropped-fields.js'
import { isEqualValue } from '../../entity/values/equality.js'
import { isLargeValue } from '../rows/large-values.js'
import { hashOfHeldValue } from './digest.js'
import { keepsRulesOf09, type RunState, type SentInput } from './run.js'

/** Hashes a value for a cause. Under the rules of 0.9, the order of properties counts only in a value that is stored apart. */
export function hashForCause(run: Pick<RunState, 'format'>, value: unknown): string {
  return keepsRulesOf09(run) ? hashInAnyOrder(value) : hashOfHeldValue(value)
}

export function hashInAnyOrder(value: unknown): string {
  return hashOfHeldValue(isLargeValue(value) ? value : withSortedKeys(value))
}

/** `sent` is empty if an earlier run has parsed the input. */
export function sentInputOf(
  hash: string,
  parsed: { readonly value: unknown } | null,
  sent: readonly unknown[],
): SentInput {
  if (parsed === null) return { hash, isDropped: true }
  const hasAllFields = sent.some((value) => droppedFieldsOf(value, parsed.value) === undefined)
  return { hash, ...(hasAllFields && { hasAllFields }) }
}

export function sentHashOf(run: RunState): string {
  return run.sentInput?.hash ?? hashForCause(run, run.input)
}

export function wasStartedWith(run: RunState, input: unknown): boolean {
  return run.sentInput === undefined ? isEqualValue(run.input, input) : run.sentInput.hash === hashInAnyOrder(input)
}
