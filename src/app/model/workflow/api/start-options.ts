/** Validates the options with which a run is started, and converts them to and from the form that is stored. */

import { canBeOptions, expectOptions, invalidArgument } from '../../../../common/base/arguments.js'
import { expectId } from '../../entity/definition.js'
import { expectLabels } from './labels.js'
import type { RunOptions, StartSignal } from './types.js'

/** The expected types of {@link RunOptions}, for `expectOptions`. */
export const RUN_OPTION_TYPES = {
  fairnessKey: 'a string or undefined',
  priority: 'a number or undefined',
  owner: 'a string or null or undefined',
  labels: 'an object or undefined',
  reuseId: 'a string or undefined',
  withSignal: 'an object or undefined',
} as const

/**
 * The second argument of the command `start`. A string is a fairness key without other options, and `signal` is the
 * stored name of `withSignal`. Journals and idempotency records compare this argument by its hash, so its form must not
 * change.
 */
export type StoredRunOptions = string | (RunOptions & { readonly signal?: StartSignal | undefined })

/** @throws HoldfastError `INVALID_ARGUMENT` unless the value is valid {@link RunOptions}, or undefined. */
export function expectRunOptions(value: unknown): asserts value is RunOptions | undefined {
  if (value === undefined) return
  if (!canBeOptions(value))
    throw invalidArgument('the options of the start', value, 'an object with named options, such as { fairnessKey }')
  const options: RunOptions = value
  expectOptions(options, RUN_OPTION_TYPES)
  expectIdReuse(options.reuseId)
  expectLabels(options.labels)
  if (options.withSignal === undefined) return
  // The data can be any value, so leave it out of the check.
  const { data: _data, ...signal } = options.withSignal
  if (typeof signal.name !== 'string')
    throw invalidArgument('withSignal', options.withSignal, 'a signal for the run, as { name, data }')
  expectOptions(signal, { name: 'a string', idempotencyKey: 'a string or undefined' })
  if (signal.idempotencyKey !== undefined) expectId('withSignal.idempotencyKey', signal.idempotencyKey)
}

/** Keeps the order of the fields, on which their hash depends. */
export function toStoredRunOptions(options: RunOptions): StoredRunOptions {
  const fields = Object.entries(options).map(([name, value]) => [name === 'withSignal' ? 'signal' : name, value])
  return Object.fromEntries(fields)
}

/**
 * Reads the options of a command, without validating them. It also takes those of an entity's message, which keeps its
 * arguments as the user's code has passed them.
 */
export function fromStoredRunOptions(stored: StoredRunOptions | undefined): RunOptions {
  if (typeof stored !== 'object') return { fairnessKey: stored }
  const { signal, ...options } = stored
  return signal === undefined ? options : { ...options, withSignal: signal }
}

export function expectIdReuse(policy: string | undefined): void {
  if (![undefined, 'never', 'ifFailed', 'ifEnded'].includes(policy))
    throw invalidArgument('reuseId', policy, "'never', 'ifFailed' or 'ifEnded'")
}
