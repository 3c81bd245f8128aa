import { maskSecrets } from '../entity/masking.js'
import { messageOf } from '../entity/outcome.js'
import type { TaskFailure } from './types.js'

const LENGTH_MAX = { name: 100, message: 1_000, stack: 2_000 }
const CAUSES_MAX = 3

/** Converts any thrown value to a record of bounded size, which is safe to store. */
export function describeFailure(error: unknown, causes = CAUSES_MAX): TaskFailure {
  try {
    const { name, message, code, stack, cause } = Object(error) as Record<string, unknown>
    return {
      name: typeof name === 'string' ? clip(name, LENGTH_MAX.name) : 'Error',
      message: typeof message === 'string' ? clip(message, LENGTH_MAX.message) : messageOf(error),
      ...(typeof code === 'string' && { code: clip(code, LENGTH_MAX.name) }),
      ...(Number.isFinite(code) && { code: code as number }),
      ...(typeof stack === 'string' && { stack: clip(framesOf(stack), LENGTH_MAX.stack) }),
      ...(cause !== undefined && causes > 0 && { cause: describeFailure(cause, causes - 1) }),
    }
  } catch {
    // A getter has thrown.
    return { name: 'Error', message: messageOf(error) }
  }
}

/** Formats a failure as the lines of a stack trace. */
export function failureLines({ name, message, code, stack, cause }: TaskFailure, prefix = ''): string[] {
  return [
    `${prefix}${name}${code === undefined ? '' : ` [${code}]`}: ${message}`,
    ...(stack?.split('\n') ?? []),
    ...(cause === undefined ? [] : failureLines(cause, 'Caused by: ')),
  ]
}

/** Drops the message at the start of a stack trace, because a long one would leave no room for the frames. */
function framesOf(stack: string): string {
  return stack.slice(stack.indexOf('\n    at ') + 1)
}

function clip(text: string, length: number): string {
  return maskSecrets(text).slice(0, length).toWellFormed()
}
