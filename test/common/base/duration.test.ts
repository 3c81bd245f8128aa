import { expect, it } from 'vitest'
import { durationMs, formatDuration, timeoutMs } from '../../../src/common/base/duration.js'

it.each([
  [0, 0],
  [0.2, 1],
  ['250ms', 250],
  ['1.1s', 1_100],
  ['1e3ms', 1_000],
  ['10m', 600_000],
  ['2h', 7_200_000],
  ['30d', 2_592_000_000],
])('%j is %d ms', (value, ms) => expect(durationMs('wait', value)).toBe(ms))

it.each(['', '5', 's', '5 s', '5S', '-5s', '1.2.3s', '1h30m', '36526d', -1, Number.NaN, Infinity, null, undefined, 5n])(
  '%s is rejected with the name of the option',
  (value) => expect(() => durationMs('wait', value)).toThrow(/^wait is .*; expected a duration from 0ms to 100 years/),
)

it.each([
  ['PT0S', 0],
  ['PT0.000000001S', 1],
  ['PT1.1S', 1_100],
  ['P1DT2H3M4.005S', 93_784_005],
  ['P36525D', 36_525 * 86_400_000],
])('the Temporal.Duration %s is %d ms', (text, ms) => expect(durationMs('wait', Temporal.Duration.from(text))).toBe(ms))

it.each(['P1Y', 'P1M', 'P1W', '-P1W'])('the Temporal.Duration %s is refused, as by its own total()', (text) => {
  const duration = Temporal.Duration.from(text)
  expect(() => duration.total('milliseconds')).toThrow(RangeError)
  expect(() => durationMs('wait', duration)).toThrow('without years, months or weeks')
})

it.each([Temporal.Duration.from('-PT1S'), Temporal.Instant.from('2027-01-31T00:00Z'), { seconds: 1 }])(
  '%j is no length of time',
  (value) => expect(() => durationMs('wait', value)).toThrow('expected a duration from 0ms'),
)

it("a timeout must be positive, and short enough for Node's timers", () => {
  expect([timeoutMs('timeout', 1), timeoutMs('timeout', '24d')]).toEqual([1, 2_073_600_000])
  for (const value of [0, '25d']) expect(() => timeoutMs('timeout', value)).toThrow('from 1ms to 24d')
})

it('a duration is formatted in the largest unit that divides it', () => {
  expect([0, 1_500, 90_000, 120_000, 86_400_000].map(formatDuration)).toEqual(['0ms', '1500ms', '90s', '2m', '1d'])
})
