import { invalidArgument } from './arguments.js'
import { type Duration, durationMs } from './duration.js'

/** When a durable wait ends: `ms` after its start, but not before the time `notBefore`. */
export interface Deadline {
  readonly ms: number
  readonly notBefore?: number
}

/**
 * Validates the argument `name`, which is a `Duration` or a Date. A delay that was computed from a time in the past is
 * negative, and is due at once, like a Date in the past.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`
 */
export function parseDeadline(name: string, value: unknown): Deadline {
  if (Object.prototype.toString.call(value) === '[object Date]') {
    const notBefore = Number(value)
    if (Number.isNaN(notBefore)) throw invalidArgument(name, String(value), 'a valid Date or a duration')
    return { ms: 0, notBefore }
  }
  if (typeof value === 'string' && value.startsWith('-')) {
    durationMs(name, value.slice(1))
    return { ms: 0 }
  }
  return { ms: durationMs(name, typeof value === 'number' ? Math.max(0, value) : value, { takesDate: true }) }
}

/** Returns the time that a valid argument of `parseDeadline` names, even if that is before `nowMs`. */
export function namedTimeOf(value: Duration | Date, nowMs: number): number {
  if (typeof value === 'object') return Number(value)
  if (typeof value === 'number') return nowMs + Math.ceil(value)
  return value.startsWith('-') ? nowMs - durationMs('delay', value.slice(1)) : nowMs + durationMs('delay', value)
}

export function dueTimeOf({ ms = 0, notBefore = 0 }: Partial<Deadline>, startedAt: number): number {
  return Math.max(startedAt + ms, notBefore)
}
