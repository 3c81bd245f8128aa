/**
 * The id that the server generates for a run names the caller who has started it. Such an id is not secret: anyone who
 * guesses the Idempotency-Key can compute it. So it is reserved for that caller, even before the run has stored its owner.
 */
import { createHash } from 'node:crypto'

export function generatedRunId(caller: string | null, unique: string): string {
  return caller === null ? unique : ownerPrefix(caller) + unique
}

export function isReservedId(id: string): boolean {
  return /^u[\da-f]{24}_/.test(id)
}

export function isReservedFor(id: string, caller: string | null): boolean {
  return caller !== null && id.startsWith(ownerPrefix(caller))
}

/** A hash keeps the id short, and free of characters that need escaping in a URL. */
function ownerPrefix(caller: string): string {
  return `u${createHash('sha256').update(caller).digest('hex').slice(0, 24)}_`
}
