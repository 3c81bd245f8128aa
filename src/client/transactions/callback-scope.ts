/**
 * Detects calls that bypass `tx` from inside the callback of a transaction (decision 0069).
 *
 * The callback runs in an `AsyncLocalStorage` scope, which all copies of the SDK share. Only public methods check it,
 * because the SDK's own timers and streams may inherit a scope. Watches, `db.cluster`, `db.auth` and the release of a
 * lock are not checked. Nor can the scope see work that starts after the callback has returned, or behind a queue that
 * loses the async context.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { expectArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { processWide } from '../../common/base/process-wide.js'

/** One call of a transaction's callback. All copies of this package in a process read and write these fields. */
export interface CallbackScope {
  /** Timers and sockets that were created in the callback keep its scope, but are free once it has settled. */
  isRunning: boolean
  /** The first call that was rejected. It fails the transaction even if the callback catches the error. */
  violation: Error | null
}

/** A helper may use a client from another copy of this package, so all copies share one storage. */
const shared = processWide('transactionScopes', {
  storage: new AsyncLocalStorage<CallbackScope | undefined>(),
  runningCount: 0,
})

/** Calls the callback of a transaction. Until it settles, `expectOutsideTransaction` throws in all that it starts. */
export async function runInScope<T>(scope: CallbackScope, callback: () => T | Promise<T>): Promise<T> {
  scope.isRunning = true
  shared.runningCount++
  try {
    // Resolving happens inside the scope too, because a lazy promise starts its work only in `then`.
    return await shared.storage.run(scope, () => Promise.resolve(callback()))
  } finally {
    scope.isRunning = false
    shared.runningCount--
  }
}

/**
 * `call` names what the user has called, and `instead` says what to do.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` inside the callback of a transaction.
 */
export function expectOutsideTransaction(call: string, instead = 'use tx instead'): void {
  const scope = runningScope()
  if (scope === undefined) return
  const problem = `${call} was called inside the callback of a transaction, but would not be part of it`
  const reason = 'it would be neither validated nor rolled back, and every attempt would repeat it'
  const advice = `${instead}, or wrap the call in outsideTransaction() if you mean that`
  const error = new HoldfastError('INVALID_ARGUMENT', `${problem}: ${reason}; ${advice}`)
  scope.violation ??= error
  throw error
}

/**
 * Lets `action`, and everything that it starts, use a client or an app from inside the callback of a transaction. Such
 * calls otherwise fail with `INVALID_ARGUMENT`. Anywhere else, this simply calls `action`.
 *
 * The calls are independent of the transaction: every attempt repeats them, their writes are not rolled back, and their
 * reads are not validated at the commit. Writing a key that the transaction has read makes it conflict with itself.
 *
 * @returns What `action` returns.
 * @example
 * ```ts
 * await db.transaction(async (tx) => {
 *   await outsideTransaction(() => db.increment('attempts'))
 *   tx.put('balance', ((await tx.get<number>('balance')) ?? 0) + 10)
 * })
 * ```
 */
export function outsideTransaction<T>(action: () => T): T {
  expectArgument('the action', action, 'a function')
  return runningScope() === undefined ? action() : shared.storage.run(undefined, action)
}

function runningScope(): CallbackScope | undefined {
  if (shared.runningCount === 0) return undefined
  const scope = shared.storage.getStore()
  return scope?.isRunning ? scope : undefined
}
