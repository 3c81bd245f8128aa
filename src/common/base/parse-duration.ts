/** The notation of durations. This file imports nothing, so that browsers can use it. */

/**
 * A length of time: a number of milliseconds, or a string such as `'500ms'`, `'5s'`, `'10m'`, `'1h'` or `'30d'`. A number
 * of 10^12 or more, such as `Date.now() + 1000`, is a timestamp and is refused. So write over 31 years as a string.
 *
 * It can also be a `Temporal.Duration`, which is rounded up to whole milliseconds. Its days have 24 hours. One with years,
 * months or weeks is refused, because their length depends on the calendar.
 */
export type Duration =
  | number
  | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`
  // Temporal's own types are not named, so that a project compiles without them.
  | { readonly [Symbol.toStringTag]: 'Temporal.Duration' }

interface TemporalDuration extends Readonly<Record<'years' | 'months' | 'weeks', number>> {
  total(unit: 'milliseconds'): number
}

export const DAY_MS = 86_400_000
export const UNIT_MS: Readonly<Record<string, number>> = { d: DAY_MS, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Identifies Temporal's objects without its global, which a browser may lack, and which a polyfill may not install. */
export function classTagOf(value: unknown): unknown {
  return (value as { [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag]
}

export function isTemporalDuration(value: unknown): value is TemporalDuration {
  return classTagOf(value) === 'Temporal.Duration'
}

/** Converts a {@link Duration} to milliseconds. Returns NaN for any other value. */
export function parseDuration(value: unknown): number {
  if (typeof value === 'number') return value
  // Adding 0 turns the -0 of a negative fraction into 0.
  if (isTemporalDuration(value) && !(value.years || value.months || value.weeks))
    return Math.ceil(value.total('milliseconds')) + 0
  if (typeof value !== 'string') return Number.NaN
  const [, amount, unit = ''] = /^([\d.]+(?:e[+-]?\d+)?)(ms|[smhd])$/.exec(value) ?? []
  return Math.round(Number(amount) * (UNIT_MS[unit] ?? Number.NaN))
}
