import { describe, expect, test } from 'vitest'
import { LogClock } from '../../../src/common/base/hlc.js'
import type { NodeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { versionMs } from '../../../src/common/base/version.js'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const START = 1_700_000_000_000
const b = 2 as NodeId
const c = 3 as NodeId

/** The node's clocks at `monotonicMs`, with the wall clock `offMs` away from the right time. */
const at = (monotonicMs: number, offMs = 0) => ({ monotonicMs, wallMs: START + monotonicMs + offMs })

function clockWithPeers(offsetsMs: { b?: number; c?: number }): LogClock {
  const clock = new LogClock(limits)
  if (offsetsMs.b !== undefined) clock.observe({ node: b, ...at(0, offsetsMs.b) })
  if (offsetsMs.c !== undefined) clock.observe({ node: c, ...at(0, offsetsMs.c) })
  return clock
}

describe('log time', () => {
  test('ignores one node of three whose clock is an hour off', () => {
    for (const off of [HOUR, -HOUR]) {
      expect(clockWithPeers({ b: 0, c: off }).logTimeMs(at(0))).toBe(START)
      expect(clockWithPeers({ b: 0, c: 0 }).logTimeMs(at(0, off))).toBe(START)
    }
  })

  test('follows the lower one of two clocks, so a clock that is ahead has no effect', () => {
    expect(clockWithPeers({ b: HOUR }).logTimeMs(at(0))).toBe(START)
    expect(clockWithPeers({ b: 0 }).logTimeMs(at(0, HOUR))).toBe(START)
  })

  test('follows the monotonic clock between readings', () => {
    const clock = clockWithPeers({ b: 0, c: 0 })
    expect(clock.logTimeMs(at(0))).toBe(START)
    expect(clock.logTimeMs(at(12_345))).toBe(START + 12_345)
  })

  test('approaches a changed clock by running a tenth faster or slower', () => {
    const clock = new LogClock(limits)
    clock.logTimeMs(at(-20_000))
    clock.logTimeMs(at(0))
    expect(clock.logTimeMs(at(1_000, HOUR))).toBe(START + 1_100)
    expect(clock.logTimeMs(at(2_000, -HOUR))).toBe(START + 2_000)
    expect(clock.logTimeMs(at(3_000, -HOUR))).toBe(START + 2_900)
    expect(clock.logTimeMs(at(4_000, 50))).toBe(START + 4_000)
    expect(clock.logTimeMs(at(5_000, 50))).toBe(START + 5_050)
  })

  test('is corrected forward when a third clock shows that it started a day behind', () => {
    const clock = clockWithPeers({ b: -DAY })
    expect(clock.logTimeMs(at(0))).toBe(START - DAY)
    clock.observe({ node: c, ...at(50) })
    expect(clock.logTimeMs(at(50))).toBe(START + 50)
  })

  test('is corrected forward when the clocks have been ahead for some time', () => {
    const clock = new LogClock(limits)
    for (let ms = 0; ms <= 20_000; ms += 1_000) clock.logTimeMs(at(ms, -DAY))
    for (let ms = 21_000; ms < 31_000; ms += 1_000) {
      expect(clock.logTimeMs(at(ms))).toBeLessThan(START - DAY + 32_000)
    }
    expect(clock.logTimeMs(at(31_000))).toBe(START + 31_000)
  })

  test('is not corrected forward for clocks that are only sometimes ahead', () => {
    const clock = new LogClock(limits)
    for (let ms = 0; ms <= 60_000; ms += 1_000) {
      const isAhead = ms > 10_000 && ms % 9_000 > 0
      expect(clock.logTimeMs(at(ms, isAhead ? DAY : 0))).toBeLessThan(START + 1.1 * ms + 1)
    }
  })

  test('ignores the clocks of nodes that are gone, unless too few are left', () => {
    const clock = new LogClock(limits)
    clock.requireMajorityOf(3)
    for (const node of [11, 12, 13]) clock.observe({ node: node as NodeId, ...at(0, -DAY) })
    const later = 2 * HOUR
    for (const node of [b, c]) clock.observe({ node, ...at(later) })
    expect(clock.differenceMs(at(later))).toBe(0)
    // A node that can't be reached for a while, for instance because of a broken link, still counts.
    for (const node of [11, 12, 13]) clock.observe({ node: node as NodeId, ...at(later, -DAY) })
    expect(clock.differenceMs(at(later + 60_000))).toBe(DAY)

    const two = new LogClock(limits)
    two.requireMajorityOf(3)
    for (const node of [b, c]) two.observe({ node, ...at(0, HOUR) })
    expect(two.differenceMs(at(later))).toBe(-HOUR)
  })

  test('never goes back, whatever wall clocks do', () => {
    const clock = new LogClock(limits)
    let before = 0
    for (let step = 0; step < 500; step += 1) {
      const off = ((step * 7_919) % 2_001) - 1_000
      clock.observe({ node: step % 2 === 0 ? b : c, ...at(step, off * HOUR) })
      const now = clock.logTimeMs(at(step, -off * HOUR))
      expect(now).toBeGreaterThanOrEqual(before)
      before = now
    }
  })

  test('a monotonic clock that goes back fails an assertion', () => {
    const clock = new LogClock(limits)
    clock.logTimeMs(at(5))
    expect(() => clock.logTimeMs(at(4))).toThrow('monotonic clock went back')
  })

  test('is known with the clocks of a majority, until they are outdated', () => {
    const clock = clockWithPeers({ b: HOUR })
    clock.requireMajorityOf(5)
    expect(clock.isKnown).toBe(false)
    clock.observe({ node: c, ...at(0, HOUR) })
    expect(clock.isKnown).toBe(true)
    clock.invalidateReadings()
    expect(clock.isKnown).toBe(false)
    expect(clock.logTimeMs(at(0))).toBe(START)
  })
})

describe('the highest version accepted from clients', () => {
  const versionMaxMs = (clock: LogClock, own: { wallMs: number; monotonicMs: number }) =>
    versionMs(clock.versionMax(own))

  test('is ahead of the upper median by the allowed time', () => {
    expect(versionMaxMs(clockWithPeers({ b: 300, c: -HOUR }), at(0))).toBe(START + limits.versionAheadMsMax)
    expect(versionMaxMs(clockWithPeers({ b: 300 }), at(0))).toBe(START + 300 + limits.versionAheadMsMax)
  })

  test('lets a node whose clock is an hour behind accept the versions of others', () => {
    expect(versionMaxMs(clockWithPeers({ b: 0 }), at(0, -HOUR))).toBe(START + limits.versionAheadMsMax)
    expect(versionMaxMs(clockWithPeers({ b: 0, c: 0 }), at(0, -HOUR))).toBe(START + limits.versionAheadMsMax)
  })

  test("includes all versions of this node's log time, even after all clocks went back", () => {
    const clock = clockWithPeers({ b: 0, c: 0 })
    clock.logTimeMs(at(0))
    clock.observe({ node: b, ...at(0, -HOUR) })
    clock.observe({ node: c, ...at(0, -HOUR) })
    expect(versionMaxMs(clock, at(1_000))).toBe(START + 900 + limits.versionAheadMsMax)
  })

  test('can be read without starting log time', () => {
    const clock = new LogClock(limits)
    clock.versionMax(at(0, HOUR))
    clock.observe({ node: b, ...at(0) })
    expect(clock.logTimeMs(at(0, HOUR))).toBe(START)
  })
})

test("the reported difference is that between this node's clock and the lower median", () => {
  expect(clockWithPeers({ b: 0, c: 10 }).differenceMs(at(0, 400))).toBe(390)
  expect(clockWithPeers({ b: 0, c: 10 }).differenceMs(at(0, -400))).toBe(-400)
  expect(clockWithPeers({ b: HOUR, c: 0 }).differenceMs(at(0))).toBe(0)
  expect(new LogClock(limits).differenceMs(at(0, HOUR))).toBe(0)
})
