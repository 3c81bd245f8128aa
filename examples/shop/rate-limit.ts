import type { Holdfast } from 'holdfast'

export const WINDOW_SECONDS = 60
/** Many customers can share an IP address, and one attacker can have many, so both are limited. */
const MAX_ATTEMPTS = { ip: 30, email: 5 }

/** Counts an attempt to sign up or log in, over all servers, and returns whether it is within the limits. */
export async function admitAttempt(db: Holdfast, attempt: { ip: string; email: string }): Promise<boolean> {
  const names = { ip: networkOf(attempt.ip), email: attempt.email }
  for (const kind of ['ip', 'email'] as const) {
    // Only the increment that creates a counter sets its TTL, so refused attempts do not extend the window.
    const count = await db.increment(['shop', 'attempts', kind, names[kind]], 1, { ttl: `${WINDOW_SECONDS}s` })
    if (count > MAX_ATTEMPTS[kind]) return false
  }
  return true
}

/** Names what counts as one address. A client of IPv6 can use every address that begins with the same four groups. */
export function networkOf(address: string | null): string {
  if (address === null) return 'unknown'
  const zeros = ':0'.repeat(9 - address.split(':').length)
  return address.replace('::', `${zeros}:`).split(':').slice(0, 4).join(':')
}
