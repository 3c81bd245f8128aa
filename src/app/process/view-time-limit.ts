import { type Context, createContext, runInContext } from 'node:vm'
import type { TimeLimit } from '../model/entity/view.js'

/** Well below the second after which callers fail over to another host. */
const LIMIT_MS = 250

/** An interruption skips `finally` blocks, so the limit suits only code that changes nothing. */
export function createViewTimeLimit(): TimeLimit {
  let context: Context | undefined
  return (call) => {
    context ??= createContext()
    return callWithinLimit(context, call)
  }
}

function callWithinLimit(context: Context, call: () => unknown): unknown {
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
