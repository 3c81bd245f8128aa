import { setTimeout as sleep } from 'node:timers/promises'

/** Repeats `check` until it no longer throws. Unlike `vi.waitFor`, this also works in a script. */
export async function eventually<T>(
  check: () => T | Promise<T>,
  { intervalMs = 250, timeoutMs = 60_000 } = {},
): Promise<T> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    try {
      return await check()
    } catch (error) {
      if (performance.now() > deadlineMs) throw error
    }
    await sleep(intervalMs)
  }
}
