/**
 * Keeps the async context (the `AsyncLocalStorage` values) of callers away from user code. It also traces unhandled
 * rejections back to the handler that caused them.
 *
 * A *handler* is user code such as a task, a consumer or an HTTP hook. It runs with a `HandlerScope` in its async
 * context, which names it and receives its unhandled rejections.
 */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { inspect } from 'node:util'
import { processWide } from '../../common/base/process-wide.js'
import type { AsyncContext } from '../model/workflow/api/task.js'
import type { HandlerScope } from '../runtime/base/ports.js'
import { creatorOf, promiseStamper } from './promise-creators.js'

/** The context in which this package was imported, which is before any request. */
const root = new AsyncResource('holdfast')

/**
 * If a program loads two copies of this package, they share one `unhandledRejection` listener. With two listeners, each
 * would assume that the other is the program's own, and the program's rejections would be swallowed.
 */
const shared = processWide('handlerScopes', {
  scopes: new AsyncLocalStorage<HandlerScope>(),
  users: 0,
  onUnhandledRejection,
})

/** Runs `action` with the `AsyncLocalStorage` values of `base` instead of the caller's. */
export function inCleanContext<T>(action: () => T, base: AsyncContext = root): T {
  // Every call gets its own resource, because `enterWith` stores its value on the current one.
  return base.runInAsyncScope(() => new AsyncResource('holdfast').runInAsyncScope(action))
}

export function inHandlerScope<T>(scope: HandlerScope, action: () => T): T {
  const run = () => shared.scopes.run(scope, action)
  return scope.keepsCallerContext ? run() : inCleanContext(run, scope.asyncContext)
}

/** Returns the scope of the handler that started the running code, directly or asynchronously. */
export function currentHandlerScope(): HandlerScope | undefined {
  return shared.scopes.getStore()
}

/**
 * Passes the unhandled rejections of handlers to their scopes, instead of letting them end the process. Returns a
 * function that undoes this, which must be called only once.
 */
export function containRejections(): () => void {
  shared.users++
  if (shared.users === 1) process.prependListener('unhandledRejection', shared.onUnhandledRejection)
  return () => {
    shared.users--
    if (shared.users === 0) process.off('unhandledRejection', shared.onUnhandledRejection)
  }
}

/** Until the returned function is called, each promise remembers the handler that has made it. */
export const traceNewPromises = promiseStamper(shared.scopes)

/**
 * Returns the scope that receives an unhandled rejection. Node.js reports one in the async context of the code that has
 * rejected the promise, such as a shared connection that some other handler has opened. So that is only the fallback.
 */
export function scopeOfRejection(promise: Promise<unknown>): HandlerScope | undefined {
  return creatorOf(promise) ?? currentHandlerScope()
}

function onUnhandledRejection(reason: unknown, promise: Promise<unknown>): void {
  const scope = scopeOfRejection(promise)
  if (scope !== undefined) return scope.onUnhandledRejection(reason, { isOwn: creatorOf(promise) === scope })
  // The program has a listener of its own, which Node.js calls next.
  if (process.listenerCount('unhandledRejection') > 1) return
  // The rejection belongs to the rest of the program, so do what Node.js would have done without this listener.
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ')
  const mode = /.*--unhandled-rejections[= ]([\w-]+)/.exec(flags)?.[1] ?? 'throw'
  if (mode === 'throw') throw reason
  if (mode !== 'warn-with-error-code') return
  process.emitWarning(inspect(reason), 'UnhandledPromiseRejectionWarning')
  process.exitCode = 1
}
