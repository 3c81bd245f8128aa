/**
 * A run keeps only what its `input` schema has returned (decision 0186), because a schema may hash or strip a secret. A hash
 * stands for what was sent: it recognizes a repeated start, and gives a run the same keys after a restore, even if the
 * schema adds a random salt.
 */

import { withSortedKeys } from '../../entity/values/checked-hash.js'
import { droppedFieldsOf } from '../../entity/values/dropped-fields.js'
import { isEqualValue } from '../../entity/values/equality.js'
import type { Graph } from '../graphs/graph.js'
import { isLargeValue, type LargeValue, parseValueKey } from '../rows/large-values.js'
import { hashOfHeldValue, hashOfValue } from './digest.js'
import { keepsRulesOf09, type RunState, type SentInput } from './run.js'

/** Hashes a value for a cause. Under the rules of 0.9, the order of properties counts only in a result that is too large for any run. */
export function hashForCause(run: Pick<RunState, 'format'>, value: unknown): string {
  return keepsRulesOf09(run) ? hashInAnyOrder(value) : hashOfHeldValue(value)
}

export function hashInAnyOrder(value: unknown): string {
  if (isLargeValue(value)) return value.$largeValue.sortedHash ?? hashOfHeldValue(value)
  return hashOfValue(withSortedKeys(value))
}

/** Returns the reference to `content` that has the same hash for a cause as `content` itself. */
export function withSortedHash({ $largeValue }: LargeValue, content: unknown): LargeValue {
  return { $largeValue: { ...$largeValue, sortedHash: hashOfValue(withSortedKeys(content)) } }
}

/** `given` is what the start has brought. With `wasParsed`, that is not what was sent, but what an earlier run has kept. */
export function sentInputOf(
  hash: string,
  parsed: Exclude<Graph['parsedInput'], undefined>,
  { given, wasParsed }: { given: unknown; wasParsed: boolean },
): SentInput {
  const uploadHash = uploadHashIn(given)
  const hashes = { hash, ...(uploadHash && { uploadHash }) }
  if (parsed === null) return { ...hashes, isDropped: true }
  const hasAllFields = !wasParsed && (parsed.hasAllFields ?? droppedFieldsOf(given, parsed.value) === undefined)
  return { ...hashes, ...(hasAllFields && { hasAllFields }) }
}

/** If the input of a run without a parent was large, returns the hash in the scope of that input. */
export function uploadHashOf(run: RunState): string | undefined {
  return run.sentInput?.uploadHash ?? uploadHashIn(run.input)
}

function uploadHashIn(input: unknown): string | undefined {
  const scope = isLargeValue(input) ? parseValueKey(input.$largeValue.key) : undefined
  return scope?.kind === 'input' ? scope.hash : undefined
}

export function sentHashOf(run: RunState): string {
  return run.sentInput?.hash ?? hashForCause(run, run.input)
}

export function wasStartedWith(run: RunState, input: unknown): boolean {
  if (isLargeValue(input)) return uploadHashOf(run) === hashOfHeldValue(input)
  return run.sentInput === undefined ? isEqualValue(run.input, input) : run.sentInput.hash === hashInAnyOrder(input)
}
