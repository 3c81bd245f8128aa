/**
 * Keeps the values in a run's state within its size limit.
 *
 * A result that was spilled to a row does not count.
 */

import { HoldfastError } from '../../../../common/base/errors.js'
import { encode, encodeWithin } from '../../entity/values/values.js'
import { COLLECTED_BYTES_MAX } from '../rows/large-values.js'
import { type RunState, VALUES_BYTES_MAX } from './run.js'
import { hasCompensation, heldBytesOf } from './status.js'
import type { StepState } from './step.js'
import { indexOf } from './step-index.js'

/**
 * Returns how many bytes a value counts toward the run's size limit. The value must already be known to be storable.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `TOO_LARGE`.
 */
export function sizeOf(what: string, value: unknown): number {
  return storedBytesOf(what, value, VALUES_BYTES_MAX)
}

/** Like `sizeOf`, for a value that the caller has bounded, and compares with a limit of its own. */
export function storedBytesOf(what: string, value: unknown, bytesMax = COLLECTED_BYTES_MAX): number {
  const limit = { bytesMax, tooLarge: (size: string) => tooLarge(what, size, VALUES_BYTES_MAX) }
  // Nest the value as deeply as any row will, so that a depth error surfaces here and not when the row is encoded.
  return encodeWithin(what, [[[[[[value]]]]]], limit, encode).length
}

/**
 * Returns a `TOO_LARGE` error if giving `step` a value of this size would exceed the run's size limit, otherwise null.
 * The value replaces all that the step holds.
 */
export function sizeLimitError(run: RunState, step: StepState, bytes: number): HoldfastError | null {
  // Two kinds of result cannot be spilled: a map collects its results in the state, and a compensation reads its step's
  // result from there.
  const canSpill = run.function !== undefined && step.spec.type !== 'map' && !hasCompensation(step)
  return canSpill ? null : roomError(run, step, bytes)
}

/** Like `sizeLimitError`, for a value that must stay in the run's state. */
export function roomError(run: RunState, step: StepState, bytes: number): HoldfastError | null {
  // A compensation always has room, so that a full run can still be undone. The excess is bounded: the run does not
  // keep the results of compensations, and only one of them has a checkpoint at a time.
  if (step.spec.compensates !== undefined) return null
  const availableBytes = availableBytesOf(run) + heldBytesOf(step)
  return bytes > availableBytes ? tooLarge(`the value of ${step.name}`, bytes, availableBytes) : null
}

export function availableBytesOf(run: RunState): number {
  return VALUES_BYTES_MAX - run.bytes - (run.function?.ending?.bytes ?? 0) - indexOf(run).total('bytes')
}

/** `size` is a number of bytes, or the text from a `SizeLimit`. */
export function tooLarge(what: string, size: number | string, availableBytes: number): HoldfastError {
  const taken = typeof size === 'number' ? `${size} bytes` : size
  const advice = 'keep large data in the store or elsewhere, and pass its key'
  return new HoldfastError(
    'TOO_LARGE',
    `${what} takes ${taken}, but only ${availableBytes} are available in this run; ${advice}`,
  )
}
