/** An entity stores and sends a failure as a code and a message, so the message has to tell of an interruption. */
import { HoldfastError } from '../../../common/base/errors.js'

/** A handler's own error can quote any text, so the number is bounded. */
const INTERRUPTED_MS_MAX = 1_000

export function interruptionError(afterMs: number): Error {
  const problem = `it has blocked a host in the last hour, and was stopped after ${afterMs} ms`
  return new Error(`${problem}; bound its arguments in a schema`)
}

/** Returns how long a command or view ran before it was interrupted, or 0 for any other error. */
export function interruptedMsOf(error: unknown): number {
  if (!(error instanceof HoldfastError && error.code === 'COMMAND_FAILED')) return 0
  const digits = /blocked a host in the last hour, and was stopped after (\d+) ms/.exec(error.message)?.[1]
  return Math.min(INTERRUPTED_MS_MAX, Number(digits ?? 0))
}
