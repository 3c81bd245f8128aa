/** What a shell reports for a process that SIGTERM has ended. */
const EXIT_CODE = 143

const closers = new Set<() => Promise<void>>()

/**
 * Lets `close` finish before SIGTERM ends the process. A program that handles the signal itself is left alone. Returns
 * a function that takes this back.
 */
export function closeOnSigterm(close: () => Promise<void>): () => void {
  // In front, where it still sees handlers that were added with `once`.
  if (closers.size === 0) process.prependListener('SIGTERM', onSigterm)
  closers.add(close)
  return () => {
    if (closers.delete(close) && closers.size === 0) process.off('SIGTERM', onSigterm)
  }
}

function onSigterm(): void {
  // Others may raise the signal again once they are alone, and a second signal ends the process at once.
  process.off('SIGTERM', onSigterm)
  if (process.listenerCount('SIGTERM') > 0) return
  void Promise.allSettled([...closers].map((close) => close())).then(() => process.exit(EXIT_CODE))
}
