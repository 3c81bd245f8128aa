import { expect, test } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { OverloadDetector } from '../../../src/common/base/overload.js'

function ticking() {
  let nowMs = 0
  const counted = { seconds: 0 }
  const overload = new OverloadDetector({ monotonicMs: () => nowMs }, limits, {
    count: (_, by) => (counted.seconds += by),
  })
  /** Lets time pass with late timers. Returns the number of seconds that background work backed off. */
  const pass = (seconds: number, lateMs: number): number => {
    const stepMs = limits.tickMs + lateMs
    let pausedMs = 0
    for (const untilMs = nowMs + 1_000 * seconds; nowMs < untilMs;) {
      nowMs += stepMs
      overload.timerFired(lateMs)
      if (overload.pauseMs > 0) pausedMs += stepMs
    }
    return pausedMs / 1_000
  }
  return { pass, counted }
}

test('neither a small lag nor a single stall is an overload', () => {
  const { pass } = ticking()
  expect([pass(60, 10), pass(1, 30_000), pass(60, 10)]).toEqual([0, 0, 0])
})

test('an overload is noticed within a second, and over after three', () => {
  const { pass, counted } = ticking()
  expect(pass(29, 40)).toBeGreaterThan(28)
  expect(pass(60, 0)).toBeLessThanOrEqual(3)
  expect(counted.seconds).toBe(30)
})

test('sustained overload causes two minutes of backoff, and then backoff for a quarter of the time', () => {
  const { pass } = ticking()
  for (let round = 0; round < 2; round++) {
    pass(3_600, 0)
    expect(pass(120, 40)).toBeGreaterThan(119)
    expect(pass(1_200, 40)).toBeCloseTo(300, -1)
  }
})
