import { type Context, createContext, runInContext } from 'node:vm'

/** Well below the second after which callers fail over to another host. */
const LIMIT_MS = 250

let context: Context | undefined

/** Implements `TimeLimit`. An interruption skips `finally` blocks, so this suits only code that changes nothing. */
export function viewTimeLimit(call: () => unknown): unknown {
  context ??= createContext()
  context.call = call
  try {
    return runInContext('call()', context, { timeout: LIMIT_MS, displayErrors: false })
  } catch (error) {
    if (Object(error).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
    throw new Error(
      `it has blocked a host before, and was stopped after ${LIMIT_MS} ms; bound its arguments in a schema`,
    )
  } finally {
    context.call = undefined
  }
}
