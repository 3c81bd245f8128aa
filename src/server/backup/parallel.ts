/**
 * Runs `work` for all items, at most `concurrency` at a time. After a failure, it starts no more items and rejects only
 * when the running ones have finished, so that no write races with the caller's cleanup. Long-running work should check
 * the `failed` signal.
 */
export async function inParallel<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T, failed: AbortSignal) => Promise<void>,
): Promise<void> {
  const failure = new AbortController()
  // All workers share this iterator, so each item is taken exactly once.
  const queue = items.values()
  const worker = async () => {
    for (const item of queue) {
      if (failure.signal.aborted) return
      await work(item, failure.signal).catch((error: unknown) => failure.abort(error))
    }
  }
  await Promise.all(Array.from({ length: concurrency }, worker))
  failure.signal.throwIfAborted()
}
