/** The exit code that a shell reports for a process terminated by SIGTERM. */
const EXIT_CODE = 143

const closers = new Set<() => Promise<void>>()

/**
 * Runs `close` on SIGTERM and then exits, unless the program has its own handler for the signal. Returns a function
 * that unregisters `close`.
 */
export function closeOnSigterm(close: () => Promise<void>): () => void {
  // Run first, because handlers added with `once` can no longer be counted after they have run.
  if (closers.size === 0) process.prependListener('SIGTERM', onSigterm)
  closers.add(close)
  return () => {
    if (closers.delete(close) && closers.size === 0) process.off('SIGTERM', onSigterm)
  }
}

function onSigterm(): void {
  // Unregister, so that a second signal terminates the process immediately. Some libraries also re-raise the signal
  // when theirs is the only listener left.
  process.off('SIGTERM', onSigterm)
  if (process.listenerCount('SIGTERM') > 0) return
  void Promise.allSettled([...closers].map((close) => close())).then(() => process.exit(EXIT_CODE))
}
