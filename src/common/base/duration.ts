import { invalidArgument } from './arguments.js'

/** A length of time: a number of milliseconds, or a string such as `'500ms'`, `'5s'`, `'10m'`, `'1h'` or `'30d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

const DAY_MS = 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = { d: DAY_MS, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }
export const DURATION_MS_MAX = 36_525 * DAY_MS
/** Node's timers overflow at 2^31 ms, a little under 25 days, and then fire immediately. */
const TIMEOUT_MS_MAX = 24 * DAY_MS

/** Converts a {@link Duration} to milliseconds. Returns NaN for any other value. */
export function parseDuration(value: unknown): number {
  if (typeof value === 'number') return value
  if (typeof value !== 'string') return Number.NaN
  const [, amount, unit = ''] = /^([\d.]+(?:e[+-]?\d+)?)(ms|[smhd])$/.exec(value) ?? []
  return Math.round(Number(amount) * (UNIT_MS[unit] ?? Number.NaN))
}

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
  throw invalidArgument(name, value, `a duration ${bounds}, in milliseconds or as a string such as '5s', '10m' or '1h'`)
}

/** Like {@link durationMs}, for a duration that an in-process timer will wait for. */
export function timeoutMs(name: string, value: unknown): number {
  return durationMs(name, value, { minMs: 1, maxMs: TIMEOUT_MS_MAX })
}
