import { isMainThread } from 'node:worker_threads'

/**
 * Kills this process immediately, without running exit handlers. `process.exit` would wait for queued writes, and for
 * threads that may be stuck in an fsync.
 */
export function killProcess(): never {
  process.kill(process.pid, 'SIGKILL')
  // Only PID 1 of a container gets here, because the kernel ignores a SIGKILL that PID 1 sends to itself. `abort` still
  // works: when its signal is ignored too, it crashes the process with a CPU fault.
  if (isMainThread) process.abort()
  // A worker thread cannot abort. Block it forever instead, so that the node's health checks fail.
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
}
