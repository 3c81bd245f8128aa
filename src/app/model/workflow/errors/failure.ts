/**
 * Converts a thrown value into a `TaskFailure`, the form in which a run stores it. Also converts a `TaskFailure` into a
 * `StepError`, the form in which it is passed on. An error's members are its `errors`, as in an `AggregateError`.
 */

import {
  type ErrorTree,
  errorTreeOf,
  memberList,
  propertyOf,
  withoutFalseFrames,
} from '../../entity/calls/error-tree.js'
import { maskSecrets } from '../../entity/calls/masking.js'
import { ownTextOf } from '../../entity/calls/outcome.js'
import { encode } from '../../entity/values/values.js'
import type { StepError, TaskFailure } from '../api/types.js'
import { ErrorDetailsRecorder } from './error-details.js'

/** The `step` of a `StepError` that concerns the run as a whole, such as its timeout. */
export const NO_STEP = ''

const LENGTH_MAX = { name: 100, message: 1_000, stack: 2_000 }
/** An error can have many members, and all must fit into the room that a run has for failures. */
const MEMBER_LENGTH_MAX = { name: 50, message: 200, stack: 300 }
/** Once a run has no room for more whole failures, each step gets an equal share of this budget for a shrunk one. */
const SHRUNK_TOTAL_MAX = { bytes: 128 * 1024, messageLength: 30_000 }

/** Converts any thrown value to a record of bounded size, which is safe to store. */
export function describeFailure(error: unknown): TaskFailure {
  return failureOf(errorTreeOf(error), LENGTH_MAX, new ErrorDetailsRecorder())
}

/** Formats a failure as the lines of a stack trace. */
export function failureLines(failure: TaskFailure, prefix = ''): string[] {
  const { name, message, code, stack, cause, errors = [], omittedErrors } = failure
  const memberLines = errors.flatMap((member, at) => failureLines(member, `[${at}] `))
  return [
    `${prefix}${name}${code === undefined ? '' : ` [${code}]`}: ${message}`,
    ...(stack?.split('\n') ?? []),
    ...memberLines.map((line) => `  ${line}`),
    ...(omittedErrors === undefined ? [] : [`  and ${omittedErrors} more`]),
    ...(cause === undefined ? [] : failureLines(cause, 'Caused by: ')),
  ]
}

/** Returns what is passed on of a step's failure: to the code that catches it, to a parent, or to the run's caller. */
export function toStepError(step: string, failure: TaskFailure): StepError {
  const message = messageWithMembers(failure)
  return {
    step,
    ...withoutStacks(failure),
    message,
    ...(message !== failure.message && { ownMessage: failure.message }),
  }
}

/** The inverse of `toStepError`. */
export function fromStepError({ step: _step, ownMessage, ...failure }: StepError): TaskFailure {
  return { ...failure, message: ownMessage ?? failure.message }
}

/**
 * Returns as much of a failure as fits into one step's share, for a run with this many `steps` of which many have
 * failed at once. It returns the first of three forms that fits, none of which has stacks:
 * - `whole`: everything else.
 * - `outline`: without fields, cause, members and thrown value. It lists the names of what is missing.
 * - `minimal`: also without that list and `classes` and `markers`. The name, the code and the start of the message
 *   always stay.
 */
export function shrinkFailure(failure: TaskFailure, steps: number): TaskFailure {
  const whole = withoutStacks(failure)
  const { fields = {}, omittedFields = [], cause, errors, value: _value, omittedErrors: _count, ...rest } = whole
  const dropped = [...omittedFields, ...Object.keys({ ...fields, ...(cause && { cause }), ...(errors && { errors }) })]
  const message = failure.message.slice(0, SHRUNK_TOTAL_MAX.messageLength / steps).toWellFormed()
  const outline = { ...rest, message, omittedFields: dropped, isTruncated: true as const }
  const { classes: _classes, markers: _markers, omittedFields: _names, ...minimal } = outline
  return [whole, outline].find((each) => encode(each).length <= SHRUNK_TOTAL_MAX.bytes / steps) ?? minimal
}

function withoutStacks({ stack: _stack, cause, errors, ...rest }: TaskFailure): TaskFailure {
  return {
    ...rest,
    ...(cause && { cause: withoutStacks(cause) }),
    ...(errors && { errors: errors.map(withoutStacks) }),
  }
}

/**
 * Returns a failure's message, followed by the messages of its members. Without those, "All promises were rejected"
 * says nothing.
 */
function messageWithMembers({ message, errors = [], omittedErrors }: TaskFailure): string {
  const text = message + memberList(errors.map(messageWithMembers), omittedErrors)
  return text.slice(0, LENGTH_MAX.message).toWellFormed()
}

function failureOf(
  { error, cause, members, omitted }: ErrorTree,
  lengths: typeof LENGTH_MAX,
  recorder: ErrorDetailsRecorder,
): TaskFailure {
  const [name, message, code, stack] = ['name', 'message', 'code', 'stack'].map((key) => propertyOf(error, key))
  const status = ['status', 'statusCode'].map((key) => propertyOf(error, key)).find(Number.isInteger)
  const basics = {
    name: typeof name === 'string' ? clip(name, lengths.name) : 'Error',
    message: clip(typeof message === 'string' ? message : ownTextOf(error), lengths.message),
    ...(typeof code === 'string' && { code: clip(code, lengths.name) }),
    ...(Number.isFinite(code) && { code: code as number }),
    ...(status !== undefined && { status: status as number }),
    ...(typeof stack === 'string' && { stack: clip(framesOf(withoutFalseFrames(stack, message)), lengths.stack) }),
  }
  return {
    ...basics,
    ...recorder.detailsOf(error, basics),
    ...(cause !== undefined && { cause: failureOf(cause, lengths, recorder) }),
    ...(members.length > 0 && { errors: members.map((member) => failureOf(member, MEMBER_LENGTH_MAX, recorder)) }),
    ...(omitted > 0 && { omittedErrors: omitted }),
  }
}

/** Drops the message at the start of a stack trace, because a long one would leave no room for the frames. */
function framesOf(stack: string): string {
  return stack.slice(stack.indexOf('\n    at ') + 1)
}

function clip(text: string, length: number): string {
  return maskSecrets(text).slice(0, length).toWellFormed()
}
