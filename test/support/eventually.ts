/** Interval between two attempts, so that a busy machine can make progress. */
const ASK_EVERY_MS = 20

/**
 * Repeats the call until the result is neither null nor false. Use it only for states that must be polled, such as a
 * node's status or the end of another process. For events in this process use condition-variable.ts. The interval does
 * not affect the result of a test; the time limit is vitest's.
 */
export async function eventually<Value>(attempt: () => Promise<Value | null> | Value | null): Promise<Value> {
  for (;;) {
    const value = await attempt()
    if (value !== null && value !== false) return value
    await new Promise((resolve) => setTimeout(resolve, ASK_EVERY_MS))
  }
}
