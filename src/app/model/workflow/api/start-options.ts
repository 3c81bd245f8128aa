/** Validates the options with which a run is started, both in the caller and in the run's command. */

import { expectOptions, invalidArgument } from '../../../../common/base/arguments.js'
import { expectId } from '../../entity/definition.js'
import { expectLabels } from './labels.js'
import type { RunOptions } from './types.js'

/** The expected types of {@link RunOptions}, for `expectOptions`. */
export const RUN_OPTION_TYPES = {
  fairnessKey: 'a string or undefined',
  priority: 'a number or undefined',
  owner: 'a string or null or undefined',
  labels: 'an object or undefined',
  reuseId: 'a string or undefined',
  signal: 'an object or undefined',
} as const

/** Validates the second argument of the command `start`, which is a plain fairness key unless there are other options. */
export function runOptionsOf(argument: string | RunOptions | undefined): RunOptions {
  if (typeof argument !== 'object') return { fairnessKey: argument }
  expectOptions(argument, RUN_OPTION_TYPES)
  expectIdReuse(argument.reuseId)
  expectLabels(argument.labels)
  if (argument.signal === undefined) return argument
  // The data can be any value, so leave it out of the check.
  const { data: _data, ...signal } = argument.signal
  if (typeof signal.name !== 'string')
    throw invalidArgument('signal', argument.signal, 'a signal for the run, as { name, data }')
  expectOptions(signal, { name: 'a string', idempotencyKey: 'a string or undefined' })
  if (signal.idempotencyKey !== undefined) expectId('signal.idempotencyKey', signal.idempotencyKey)
  return argument
}

export function expectIdReuse(policy: string | undefined): void {
  if (![undefined, 'never', 'ifFailed', 'ifEnded'].includes(policy))
    throw invalidArgument('reuseId', policy, "'never', 'ifFailed' or 'ifEnded'")
}
