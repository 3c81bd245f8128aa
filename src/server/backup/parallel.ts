/**
 * Runs `work` for all items, `atOnce` at a time. After a failure it begins no more, and rejects once the others have
 * ended: so nothing is written behind whoever cleans up. Long work should look at `failed`.
 */
export async function inParallel<T>(
  items: readonly T[],
  atOnce: number,
  work: (item: T, failed: AbortSignal) => Promise<void>,
): Promise<void> {
  const failure = new AbortController()
  const queue = items.values()
  const worker = async () => {
    for (const item of queue) {
      if (failure.signal.aborted) return
      await work(item, failure.signal).catch((error: unknown) => failure.abort(error))
    }
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
  failure.signal.throwIfAborted()
}
