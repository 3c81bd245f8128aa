import { BuiltInGuard } from '../../model/entity/isolation/built-ins.js'
import { messageOf } from '../../model/entity/outcome.js'
import type { AppPorts, HandlerScope } from './ports.js'

/**
 * Calls user code that may be asynchronous: a task, a consumer or an HTTP hook. The watchdog can name it if it blocks,
 * its unhandled rejections go to `scope`, and prototype pollution is undone.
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
    guard.check()
    return await result
  } finally {
    guard.close()
    if (guard.exposure !== null) {
      const advice = 'look for a key such as __proto__ or constructor in its input, or in that of another handler'
      logger.log('error', `${guard.exposure} was changed, and restored, while ${scope.description} ran; ${advice}`)
    }
  }
}

/** Logs a promise that user code has left to be rejected without a handler. */
export function logUnhandledRejection(logger: AppPorts['logger'], description: string, error: unknown): void {
  logger.log('error', `${description} did not await a promise that was rejected: ${messageOf(error)}`, { error })
}
