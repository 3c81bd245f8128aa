import type { Holdfast } from 'holdfast'

export const WINDOW_SECONDS = 60
/** Many customers can share an IP address, and one attacker can have many, so both are limited. */
const MAX_ATTEMPTS = { ip: 30, email: 5 }

/** Counts an attempt to sign up or log in, over all servers, and returns whether it is within the limits. */
export async function admitAttempt(db: Holdfast, attempt: { ip: string; email: string }): Promise<boolean> {
  for (const kind of ['ip', 'email'] as const) {
    // Only the increment that creates a counter sets its TTL, so refused attempts do not extend the window.
    const count = await db.increment(['shop', 'attempts', kind, attempt[kind]], 1, { ttl: `${WINDOW_SECONDS}s` })
    if (count > MAX_ATTEMPTS[kind]) return false
  }
  return true
}
