import { invalidArgument } from './arguments.js'
import { DAY_MS, type Duration, parseDuration, UNIT_MS } from './parse-duration.js'

export { type Duration, parseDuration }

export const DURATION_MS_MAX = 36_525 * DAY_MS
/** Node's timers overflow at 2^31 ms, a little under 25 days, and then fire immediately. */
const TIMEOUT_MS_MAX = 24 * DAY_MS
/** An error suggests the valid duration that is closest to this one. */
const EXAMPLE_MS = 5_000

/** Formats milliseconds in the largest unit that divides them: 90,000 becomes `90s`. */
export function formatDuration(ms: number): string {
  const [unit, size] = Object.entries(UNIT_MS).find(([, size]) => ms >= size && ms % size === 0) ?? ['ms', 1]
  return `${ms / size}${unit}`
}

/**
 * Validates the duration option `name` and returns it in whole milliseconds.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the value is not a {@link Duration} between `minMs` and `maxMs`.
 */
export function durationMs(name: string, value: unknown, { minMs = 0, maxMs = DURATION_MS_MAX } = {}): number {
  const ms = parseDuration(value)
  if (ms >= minMs && ms <= maxMs) return Math.ceil(ms)
  const bounds = `from ${formatDuration(minMs)} to ${maxMs === DURATION_MS_MAX ? '100 years' : formatDuration(maxMs)}`
  const example = formatDuration(Math.min(Math.max(EXAMPLE_MS, minMs), maxMs))
  throw invalidArgument(name, value, `a duration ${bounds}, in milliseconds or as a string such as '${example}'`)
}

/** Like {@link durationMs}, for a duration that an in-process timer will wait for. */
export function timeoutMs(name: string, value: unknown): number {
  return durationMs(name, value, { minMs: 1, maxMs: TIMEOUT_MS_MAX })
}
