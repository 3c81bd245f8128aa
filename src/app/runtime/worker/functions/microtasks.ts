/**
 * Detects the end of a turn: the moment when no microtask and no callback of `process.nextTick` is left, before any
 * timer or I/O callback can run. Streams alternate between both queues, so any fixed number of passes would be too few
 * for some function, and `setImmediate` would let I/O into a turn.
 *
 * Node.js does not expose the tick queue. But every tick takes the next async id, so nobody has added one as long as
 * the ids that we take are consecutive.
 */
import { AsyncResource } from 'node:async_hooks'
import { processWide } from '../../../../common/base/process-wide.js'

interface Waiter {
  readonly action: () => void
  readonly asyncContext: AsyncResource
}

/** All waiters share one loop, because two loops would each wait for the other's ticks. */
const waiters = processWide('microtaskWaiters', [] as Waiter[])

/** Calls `action`, which must not throw, once both queues are empty. */
export function afterMicrotasks(action: () => void): void {
  waiters.push({ action, asyncContext: newResource() })
  if (waiters.length === 1) process.nextTick(passThroughQueues)
}

export function microtasksDrained(): Promise<void> {
  return new Promise(afterMicrotasks)
}

/** Runs in a tick. All ticks run before the next microtask, and all microtasks before the next tick. */
function passThroughQueues(): void {
  let lastId = 0
  const isIdle = () => newResource().asyncId() === lastId + 1
  void Promise.resolve().then(() => {
    const wasIdle = isIdle()
    process.nextTick(() => (wasIdle && isIdle() ? releaseWaiters() : passThroughQueues()))
    lastId = newResource().asyncId()
  })
  lastId = newResource().asyncId()
}

function releaseWaiters(): void {
  for (const { action, asyncContext } of waiters.splice(0)) asyncContext.runInAsyncScope(action)
}

function newResource(): AsyncResource {
  return new AsyncResource('holdfast')
}
