import { processWide } from '../../common/base/process-wide.js'

/** The exit code that a shell reports for a process terminated by SIGTERM. */
const EXIT_CODE = 143

/** Copies of the SDK share one listener. With two, each would take the other for the program's own handler. */
const { closers, listener } = processWide('sigterm', { closers: new Set<() => Promise<void>>(), listener: onSigterm })

/**
 * Runs `close` on SIGTERM and then exits, unless the program has its own handler for the signal. Returns a function
 * that unregisters `close`.
 */
export function closeOnSigterm(close: () => Promise<void>): () => void {
  // Run first, because handlers added with `once` can no longer be counted after they have run.
  if (closers.size === 0) process.prependListener('SIGTERM', listener)
  closers.add(close)
  return () => {
    if (closers.delete(close) && closers.size === 0) process.off('SIGTERM', listener)
  }
}

function onSigterm(): void {
  // Unregister, because some libraries re-raise the signal when theirs is the only listener left.
  process.off('SIGTERM', listener)
  if (process.listenerCount('SIGTERM') > 0) return
  // A second signal ends the process at once. That is the default action too, but not for PID 1 of a container.
  if (process.pid === 1) process.once('SIGTERM', () => process.exit(EXIT_CODE))
  void Promise.allSettled([...closers].map((close) => close())).then(() => process.exit(EXIT_CODE))
}
