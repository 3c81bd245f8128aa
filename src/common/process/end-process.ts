import { isMainThread } from 'node:worker_threads'

/**
 * Kills this process at once, without exit handlers: `process.exit` would wait for queued writes, and for threads that
 * may hang in a sync.
 */
export function endProcess(): never {
  process.kill(process.pid, 'SIGKILL')
  // Only reached by process 1 of a container, which can't kill itself with a signal. An abort ends with a processor
  // fault, which does end it.
  if (isMainThread) process.abort()
  // Only the main thread can abort. So this thread blocks for ever, and health checks of the node fail.
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
}
