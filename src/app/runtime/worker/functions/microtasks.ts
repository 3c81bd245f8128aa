/**
 * Detects that a workflow function has nothing left to run, which ends its turn. That is the moment when no microtask and
 * no *tick* (a callback of `process.nextTick`) is left, before any timer or I/O callback can run. Streams alternate between
 * both queues, so no fixed number of passes is enough for every function, and `setImmediate` would let I/O into a turn.
 *
 * Node.js does not expose the tick queue. But every tick takes the next async id, and so does a new `AsyncResource`. So if
 * two ids that we take are consecutive, nobody has added a tick in between.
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

/** Bun gives every resource the id 0, so a turn would never end there. */
export function canDetectIdleQueues(): boolean {
  return newResource().asyncId() > 0
}

export function microtasksDrained(): Promise<void> {
  return new Promise(afterMicrotasks)
}

/**
 * Goes once through the microtask queue and once through the tick queue, and repeats that until nobody else has added a
 * tick meanwhile. It runs in a tick. Node.js empties one queue completely before it turns to the other, so no microtask
 * is left when our next tick runs.
 */
function passThroughQueues(): void {
  let lastId = 0
  const isIdle = () => newResource().asyncId() === lastId + 1
  void Promise.resolve().then(() => {
    const wasIdle = isIdle()
    process.nextTick(() => (wasIdle && isIdle() ? releaseWaiters() : passThroughQueues()))
    // The id is taken after our own `nextTick`, which uses one up too.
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
