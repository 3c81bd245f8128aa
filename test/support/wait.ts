/**
 * The options of `vi.waitFor` and `vi.waitUntil`, and the configured defaults of `expect.poll`. The timeout only catches
 * hangs. It is shorter than that of a test, so that a failure shows the assertion that never held.
 */
export const WAIT = { timeout: 120_000, interval: 20 }
