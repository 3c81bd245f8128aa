/** The notation of durations. This file imports nothing, so that browsers can use it. */

/**
 * A length of time: a number of milliseconds, or a string such as `'500ms'`, `'5s'`, `'10m'`, `'1h'` or `'30d'`. A number
 * of 10^12 or more, such as `Date.now() + 1000`, is a timestamp and is refused. So write over 31 years as a string.
 */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

export const DAY_MS = 86_400_000
export const UNIT_MS: Readonly<Record<string, number>> = { d: DAY_MS, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Converts a {@link Duration} to milliseconds. Returns NaN for any other value. */
export function parseDuration(value: unknown): number {
  if (typeof value === 'number') return value
  if (typeof value !== 'string') return Number.NaN
  const [, amount, unit = ''] = /^([\d.]+(?:e[+-]?\d+)?)(ms|[smhd])$/.exec(value) ?? []
  return Math.round(Number(amount) * (UNIT_MS[unit] ?? Number.NaN))
}
