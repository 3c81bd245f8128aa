/** The pause between attempts, which lets a busy machine make progress. */
const POLL_INTERVAL_MS = 20

/**
 * Calls `attempt` until it returns something other than null or false, and resolves to that. Only the test's own
 * timeout limits the wait.
 *
 * Use this only for state that must be polled, such as a node's status. For events in this process, use
 * `ConditionVariable`.
 */
export async function eventually<Value>(attempt: () => Promise<Value | null> | Value | null): Promise<Value> {
  for (;;) {
    const value = await attempt()
    if (value !== null && value !== false) return value
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
}
