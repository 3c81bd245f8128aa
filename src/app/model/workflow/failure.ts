import { type ErrorTree, errorTreeOf, memberList, propertyOf } from '../entity/error-tree.js'
import { maskSecrets } from '../entity/masking.js'
import { ownTextOf } from '../entity/outcome.js'
import type { TaskFailure } from './types.js'

const LENGTH_MAX = { name: 100, message: 1_000, stack: 2_000 }
/** An error can have many members, and all must fit into the room that a run has for failures. */
const MEMBER_LENGTH_MAX = { name: 50, message: 200, stack: 300 }

/** Converts any thrown value to a record of bounded size, which is safe to store. */
export function describeFailure(error: unknown): TaskFailure {
  return failureOf(errorTreeOf(error), LENGTH_MAX)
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

/** Returns a failure's message with those of its members, without which "All promises were rejected" says nothing. */
export function messageWithMembers({ message, errors = [], omittedErrors }: TaskFailure): string {
  const text = message + memberList(errors.map(messageWithMembers), omittedErrors)
  return text.slice(0, LENGTH_MAX.message).toWellFormed()
}

function failureOf({ error, cause, members, omitted }: ErrorTree, lengths: typeof LENGTH_MAX): TaskFailure {
  const [name, message, code, stack] = ['name', 'message', 'code', 'stack'].map((key) => propertyOf(error, key))
  const status = ['status', 'statusCode'].map((key) => propertyOf(error, key)).find(Number.isInteger)
  return {
    name: typeof name === 'string' ? clip(name, lengths.name) : 'Error',
    message: clip(typeof message === 'string' ? message : ownTextOf(error), lengths.message),
    ...(typeof code === 'string' && { code: clip(code, lengths.name) }),
    ...(Number.isFinite(code) && { code: code as number }),
    ...(status !== undefined && { status: status as number }),
    ...(typeof stack === 'string' && { stack: clip(framesOf(stack), lengths.stack) }),
    ...(cause !== undefined && { cause: failureOf(cause, lengths) }),
    ...(members.length > 0 && { errors: members.map((member) => failureOf(member, MEMBER_LENGTH_MAX)) }),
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
