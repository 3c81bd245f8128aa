import { invalidArgument } from './arguments.js'
import { type Duration, durationMsWithSign } from './duration.js'
import { epochMsOf, type Instant, isInstant } from './instant.js'

/** When a durable wait ends: `ms` after its start, but not before the time `notBefore`. */
export interface Deadline {
  readonly ms: number
  readonly notBefore?: number
}

/**
 * Validates the argument `name`, which is a `Duration` or an `Instant`. A delay that was computed from a time in the past is
 * negative, and is due at once, like a Date in the past.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`
 */
export function parseDeadline(name: string, value: unknown): Deadline {
  if (isInstant(value)) {
    const notBefore = epochMsOf(value)
    if (Number.isNaN(notBefore)) throw invalidArgument(name, String(value), 'a valid Date or a duration')
    return { ms: 0, notBefore }
  }
  const delay = typeof value === 'number' ? Math.max(0, value) : value
  return { ms: Math.max(0, durationMsWithSign(name, delay, { takesDate: true })) }
}

/** Returns the time that a valid argument of `parseDeadline` names, even if that is before `nowMs`. */
export function namedTimeOf(value: Duration | Instant, nowMs: number): number {
  if (isInstant(value)) return epochMsOf(value)
  if (typeof value === 'number') return nowMs + Math.ceil(value)
  return nowMs + durationMsWithSign('delay', value)
}

export function dueTimeOf({ ms = 0, notBefore = 0 }: Partial<Deadline>, startedAt: number): number {
  return Math.max(startedAt + ms, notBefore)
}
