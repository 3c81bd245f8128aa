import { bestEffort } from '../../../../common/base/best-effort.js'
import type { AnyFunction } from './surroundings.js'

/**
 * Returns the callers of `callee`, and after them the async functions that await them. The answer does not depend on how
 * the process formats or limits its stacks.
 */
export function callSites(callee: AnyFunction, frames: number): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const sites = bestEffort(() => {
    const trace = { stack: [] as NodeJS.CallSite[] }
    Object.assign(Error, { prepareStackTrace: (_: Error, sites: unknown) => sites, stackTraceLimit: frames })
    Error.captureStackTrace(trace, callee)
    return trace.stack
  })
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return sites ?? []
}

/** Runs a workflow function or one of its handlers, for `isAwaitedByRun`. `action` must deal with all errors. */
export function runAsRoot(action: () => Promise<void>): void {
  // The `then` shows `UnhandledPromises` that no `await` is missing here.
  void rootOfWorkflowCode(action).then()
}

/**
 * Whether the running code is certain to be awaited by a function or handler. V8 follows the awaiting functions only as
 * long as each promise has a single handler, so the answer is false for any entrant of a native race.
 */
export function isAwaitedByRun(): boolean {
  const sites = callSites(isAwaitedByRun, Number.POSITIVE_INFINITY)
  return sites.some((site) => site.getFunctionName() === rootOfWorkflowCode.name)
}

async function rootOfWorkflowCode(action: () => Promise<void>): Promise<void> {
  await action()
}
