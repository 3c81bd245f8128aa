import { setFlagsFromString } from 'node:v8'
import { runInThisContext } from 'node:vm'
import { isMainThread } from 'node:worker_threads'

/**
 * Kills this process immediately, from any thread, without running exit handlers. `process.exit` would wait for queued
 * writes, and for threads that may be stuck in an fsync.
 */
export function killProcess(): never {
  process.kill(process.pid, 'SIGKILL')
  // Only PID 1 of a container gets here, because the kernel ignores a SIGKILL that PID 1 sends to itself. It does not
  // ignore a CPU fault, which is what `abort` resorts to.
  if (isMainThread) process.abort()
  try {
    // A worker thread has no `abort`, and the main thread may be blocked in a system call, where not even the inspector
    // reaches it. This function of V8 executes a trap instruction in the calling thread, so the process ends
    // with SIGTRAP, and may leave a core dump. It is no public API, so its test must pass on each new version of Node.
    setFlagsFromString('--allow-natives-syntax')
    runInThisContext('%SystemBreak()')
  } catch {
    // The runtime has no V8. All that is left is to stop this thread, and let the liveness probe fail.
  }
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
}
