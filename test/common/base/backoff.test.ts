import { expect, it } from 'vitest'
import { backoffMs, nominalBackoffMs } from '../../../src/common/base/backoff.js'

const POLICY = { initialMs: 100, maxMs: 1_000 }

it.each([
  { policy: POLICY, delays: [100, 200, 400, 800, 1_000] },
  { policy: { ...POLICY, factor: 3 }, delays: [100, 300, 900, 1_000, 1_000] },
])('the delay grows up to the cap: $delays', ({ policy, delays }) => {
  expect(delays.map((_, retry) => nominalBackoffMs(retry, policy))).toEqual(delays)
})

it('the delay stays at the cap when the power overflows', () => {
  expect(nominalBackoffMs(5_000, POLICY)).toBe(1_000)
})

it.each([
  { policy: POLICY, delays: [50, 75] },
  { policy: { ...POLICY, jitter: 0 }, delays: [100, 100] },
  { policy: { ...POLICY, jitter: 1 }, delays: [0, 50] },
])('a jitter of $policy.jitter gives the shortest and median delays $delays', ({ policy, delays }) => {
  expect([0, 0.5].map((drawn) => backoffMs({ next: () => drawn }, 0, policy))).toEqual(delays)
})
