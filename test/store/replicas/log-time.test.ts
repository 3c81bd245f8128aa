import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { versionMs } from '../../../src/common/base/version.js'
import { LogTime } from '../../../src/store/replicas/base/time/log-time.js'

const NOW_MS = 1_800_000_000_000
const DAY_MS = 86_400_000

describe('log time where two clocks are known, and one is a day ahead', () => {
  it('follows the earlier clock, as does the limit for advancing a log for readers', () => {
    const time = new LogTime({ wallMs: () => NOW_MS, monotonicMs: () => 5_000 }, limits)
    time.requireMajorityOf(3)
    time.observePeerClock(2 as NodeId, { wallMs: NOW_MS + DAY_MS, monotonicMs: 5_000 })
    time.read()
    expect(versionMs(time.now)).toBe(NOW_MS)
    expect(versionMs(time.horizon)).toBe(NOW_MS + limits.versionAheadMsMax)
    expect(versionMs(time.versionMax)).toBe(NOW_MS + DAY_MS + limits.versionAheadMsMax)
  })
})

it('log time is uncertain after a suspension until other clocks are heard again', () => {
  let wallMs = NOW_MS
  let monotonicMs = 5_000
  const time = new LogTime({ wallMs: () => wallMs, monotonicMs: () => monotonicMs }, limits)
  time.requireMajorityOf(3)
  time.observePeerClock(2 as NodeId, { wallMs, monotonicMs: 5_000 })
  time.read()
  wallMs += 60_000
  monotonicMs += 60_000
  time.read()
  expect(time.isReliable).toBe(true)
  wallMs += 3_000
  time.read()
  expect(time.isReliable).toBe(false)
})

it('log time is unreliable after frames delayed by a pause report an old time', () => {
  let passedMs = 0
  const time = new LogTime({ wallMs: () => NOW_MS + passedMs, monotonicMs: () => passedMs }, limits)
  const observe = (sentMs: number, arrivedMs: number) => {
    passedMs = arrivedMs
    time.observePeerClock(2 as NodeId, { wallMs: NOW_MS + sentMs, monotonicMs: passedMs })
    time.read()
    return time.isReliable
  }
  observe(0, 0)
  expect([observe(20_000, 20_000), observe(20_100, 120_000), observe(130_000, 130_000)]).toEqual([true, false, true])
})

it('log time follows a jump of the local clock only once a peer agrees, even if no peer clock is required', () => {
  let wallMs = NOW_MS
  const time = new LogTime({ wallMs: () => wallMs, monotonicMs: () => 0 }, limits)
  const read = () => {
    time.read()
    return [versionMs(time.now), time.clusterMs]
  }
  for (const node of [2, 3]) time.observePeerClock(node as NodeId, { wallMs, monotonicMs: 0 })
  read()
  wallMs += DAY_MS
  expect(read()).toEqual([NOW_MS, wallMs])
  time.observePeerClock(2 as NodeId, { wallMs, monotonicMs: 0 })
  expect(read()).toEqual([wallMs, wallMs])
})
