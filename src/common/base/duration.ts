import { invalidArgument } from './arguments.js'
import { DAY_MS, type Duration, isTemporalDuration, parseDuration, UNIT_MS } from './parse-duration.js'

export { type Duration, parseDuration }

export const DURATION_MS_MAX = 36_525 * DAY_MS
/**
 * The largest number that counts as a duration. A larger one is a timestamp: as a Unix time in milliseconds it is after
 * 2001, and as a duration it would be over 31 years. A string cannot be a timestamp, and so has no such bound.
 */
export const DURATION_NUMBER_MAX = 1e12 - 1
/** Node's timers overflow at 2^31 ms, a little under 25 days, and then fire immediately. */
const TIMEOUT_MS_MAX = 24 * DAY_MS
/** An error suggests the valid duration that is closest to this one. */
const EXAMPLE_MS = 5_000

/** Formats milliseconds in the largest unit that divides them: 90,000 becomes `90s`. */
export function formatDuration(ms: number): Extract<Duration, string> {
  const [unit, size] = Object.entries(UNIT_MS).find(([, size]) => ms >= size && ms % size === 0) ?? ['ms', 1]
  return `${ms / size}${unit}` as Extract<Duration, string>
}

interface DurationRules {
  readonly minMs?: number
  readonly maxMs?: number
  /** Whether the option also takes a Date, which an error then suggests. */
  readonly takesDate?: boolean
}

/**
 * Validates the duration option `name` and returns it in whole milliseconds. The result may exceed `DURATION_NUMBER_MAX`,
 * so to pass it on as another option, use {@link formatDuration}.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the value is a timestamp, or not a {@link Duration} between `minMs` and `maxMs`.
 */
export function durationMs(name: string, value: unknown, rules: DurationRules = {}): number {
  const { minMs = 0, maxMs = DURATION_MS_MAX } = rules
  // If the option has a lower maximum, the error that names its bounds is more useful.
  if (maxMs > DURATION_NUMBER_MAX) expectNoTimestamp(name, value, rules)
  const ms = parseDuration(value)
  if (ms >= minMs && ms <= maxMs) return Math.ceil(ms)
  expectNoCalendarUnits(name, value, rules)
  const bounds = `from ${formatDuration(minMs)} to ${maxMs === DURATION_MS_MAX ? '100 years' : formatDuration(maxMs)}`
  const example = formatDuration(Math.min(Math.max(EXAMPLE_MS, minMs), maxMs))
  throw invalidArgument(
    name,
    value,
    `a duration ${bounds}, in milliseconds, as a string such as '${example}', or as a Temporal.Duration`,
  )
}

/** Like {@link durationMs}, but a string or a `Temporal.Duration` may be negative. Callers differ in how they treat numbers. */
export function durationMsWithSign(name: string, value: unknown, rules?: DurationRules): number {
  if (typeof value === 'string' && value.startsWith('-')) return -durationMs(name, value.slice(1))
  if (isTemporalDuration(value) && parseDuration(value) < 0) return parseDuration(value)
  return durationMs(name, value, rules)
}

/** @throws HoldfastError `INVALID_ARGUMENT` if the option `name` is a `Temporal.Duration` with years, months or weeks. */
export function expectNoCalendarUnits(name: string, value: unknown, { takesDate = false }: DurationRules = {}): void {
  if (!isTemporalDuration(value) || !Number.isNaN(parseDuration(value))) return
  const problem = 'a duration without years, months or weeks, whose length depends on the calendar'
  const orDeadline = takesDate ? ', or pass a deadline, such as zonedDateTime.add(duration).toInstant()' : ''
  throw invalidArgument(name, value, `${problem}; write it in days, such as '7d'${orDeadline}`)
}

/** Whether a value that was given as a duration is a number too large to be one. */
export function isTimestamp(value: unknown): boolean {
  return typeof value === 'number' && Number.isFinite(value) && value > DURATION_NUMBER_MAX
}

/** @throws HoldfastError `INVALID_ARGUMENT` if the duration option `name` has been given a timestamp. */
export function expectNoTimestamp(name: string, value: unknown, { takesDate = false }: DurationRules = {}): void {
  if (!isTimestamp(value)) return
  const advice = takesDate ? 'for a deadline, pass a Date' : "write a long one as a string, such as '400d'"
  throw invalidArgument(name, value, `a length of time, not a timestamp; ${advice}`)
}

/** Like {@link durationMs}, for a duration that an in-process timer will wait for. */
export function timeoutMs(name: string, value: unknown): number {
  return durationMs(name, value, { minMs: 1, maxMs: TIMEOUT_MS_MAX })
}
