import { classTagOf } from './parse-duration.js'

/** A point in time: a `Date`, or a `Temporal.Instant`, which is rounded up to whole milliseconds. */
export type Instant =
  | Date
  // Temporal's own types are not named, so that a project compiles without them.
  | { readonly [Symbol.toStringTag]: 'Temporal.Instant' }

interface TemporalInstant {
  readonly epochMilliseconds: number
  readonly epochNanoseconds: bigint
}

const NS_PER_MS = 1_000_000n

export function isTemporalInstant(value: unknown): value is TemporalInstant {
  return classTagOf(value) === 'Temporal.Instant'
}

/** Also recognizes a Date of another realm, such as a test runner's. */
export function isInstant(value: unknown): value is Instant {
  if (typeof value !== 'object') return false
  return isTemporalInstant(value) || Object.prototype.toString.call(value) === '[object Date]'
}

/** Returns milliseconds since the Unix epoch. Temporal rounds them down, which would let a timer fire early. */
export function epochMsOf(time: Instant | number): number {
  if (!isTemporalInstant(time)) return Number(time)
  return time.epochMilliseconds + (time.epochNanoseconds % NS_PER_MS === 0n ? 0 : 1)
}
