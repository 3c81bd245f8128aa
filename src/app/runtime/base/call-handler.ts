/** Calls the user's asynchronous handlers in a way that protects the host from them. */

import { messageOf } from '../../model/entity/calls/outcome.js'
import { BuiltInGuard } from '../../model/entity/isolation/built-ins.js'
import type { AppPorts, HandlerScope } from './ports.js'

/**
 * Calls user code that may be asynchronous: a task, a consumer or an HTTP hook. It adds three protections:
 * - If the code blocks the event loop, the watchdog thread can report it by `scope.description`.
 * - Promises that it leaves rejected without a handler go to `scope.onUnhandledRejection`.
 * - Changes to built-in objects such as `Object.prototype` (prototype pollution) are undone.
 *
 * @throws Whatever the handler throws, or HoldfastError `COMMAND_FAILED` if it has changed a built-in object.
 */
export async function callHandler<T>(
  { userCode, logger }: Pick<AppPorts, 'userCode' | 'logger'>,
  scope: HandlerScope,
  handler: () => T | PromiseLike<T>,
): Promise<T> {
  const guard = new BuiltInGuard()
  try {
    // Resolve inside the scope, because a lazy thenable such as a query builder starts its work in `then`.
    const result = userCode.runHandler(scope, () => Promise.resolve(handler()))
    // Only the handler's synchronous part has run so far, so a change that is found now is its own, and fails it.
    guard.check()
    return await result
  } finally {
    guard.close()
    // `exposure` names a built-in that was changed while the handler was in progress. Other handlers run in between, so
    // the culprit is unknown, and this is only logged.
    if (guard.exposure !== null) {
      const advice = 'look for a key such as __proto__ or constructor in its input, or in that of another handler'
      const message = `${guard.exposure} was changed, and restored, while ${scope.description} ran; ${advice}`
      userCode.runHandler(scope, () => logger.log('error', message))
    }
  }
}

/** Logs a promise that user code has left to be rejected without a handler. */
export function logUnhandledRejection(logger: AppPorts['logger'], description: string, error: unknown): void {
  logger.log('error', `${description} did not await a promise that was rejected: ${messageOf(error)}`, { error })
}
