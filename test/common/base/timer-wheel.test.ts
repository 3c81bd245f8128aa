import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { HashedTimerWheel, WheelTimer } from '../../../src/common/base/timer-wheel.js'
import { FakeClock } from '../../client/fake-clock.js'
import { times } from '../../support/property.js'

class Alarm extends WheelTimer {
  readonly firedAt: number[] = []
  action: () => void = () => {}

  override onDue(nowMs: number): void {
    this.firedAt.push(nowMs)
    this.action()
  }
}

function setUp(): { clock: FakeClock; wheel: HashedTimerWheel } {
  const clock = new FakeClock()
  return { clock, wheel: new HashedTimerWheel(clock) }
}

describe('the timer wheel', () => {
  it('fires every timer once, never early and at most 4 ms late, over any number of rounds', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 20_000 }), { minLength: 1, maxLength: 50 }), (delays) => {
        const { clock, wheel } = setUp()
        const alarms = delays.map((delayMs) => {
          const alarm = new Alarm()
          wheel.arm(alarm, clock.nowMs + delayMs)
          return { alarm, dueMs: clock.nowMs + delayMs }
        })
        clock.advance(30_000)
        for (const { alarm, dueMs } of alarms) {
          expect(alarm.firedAt).toHaveLength(1)
          expect(alarm.firedAt[0]! - dueMs).toBeGreaterThanOrEqual(0)
          expect(alarm.firedAt[0]! - dueMs).toBeLessThanOrEqual(4)
        }
      }),
      times(200, 1),
    )
  })

  it('fires a timer on time that was set before another one sets itself far ahead', () => {
    const { clock, wheel } = setUp()
    const [early, waiting] = [new Alarm(), new Alarm()]
    wheel.arm(early, clock.nowMs + 8)
    wheel.arm(waiting, clock.nowMs + 40)
    const dueMs = clock.nowMs + 40
    early.action = () => wheel.arm(early, clock.nowMs + 5_000)
    clock.advance(100)
    expect(waiting.firedAt).toHaveLength(1)
    expect(waiting.firedAt[0]! - dueMs).toBeLessThanOrEqual(4)
  })

  it('does not fire cancelled timers, even if cancelled by another one in the same step', () => {
    const { clock, wheel } = setUp()
    const alarms = [new Alarm(), new Alarm()]
    for (const alarm of alarms) wheel.arm(alarm, clock.nowMs + 8)
    for (const alarm of alarms)
      alarm.action = () =>
        alarms.forEach((other) => {
          wheel.disarm(other)
        })
    clock.advance(100)
    expect(alarms.map((alarm) => alarm.firedAt.length).sort()).toEqual([0, 1])
  })

  it('moves timers that are set again, even by another one in the same step', () => {
    const { clock, wheel } = setUp()
    const alarms = [new Alarm(), new Alarm()]
    for (const alarm of alarms) wheel.arm(alarm, clock.nowMs + 8)
    const startMs = clock.nowMs
    let moved = false
    for (const alarm of alarms) {
      alarm.action = () => {
        if (moved) return
        moved = true
        wheel.arm(alarms.find((other) => other !== alarm)!, startMs + 50)
      }
    }
    clock.advance(30)
    expect(alarms.flatMap((alarm) => alarm.firedAt)).toHaveLength(1)
    clock.advance(70)
    expect(alarms.map((alarm) => alarm.firedAt.length)).toEqual([1, 1])
  })

  it('fires all timers that became due during a stall', () => {
    const { clock, wheel } = setUp()
    const alarms = Array.from({ length: 100 }, () => new Alarm())
    alarms.forEach((alarm, index) => {
      wheel.arm(alarm, clock.nowMs + index * 97)
    })
    clock.jump(3_600_000)
    expect(alarms.every((alarm) => alarm.firedAt.length === 1)).toBe(true)
  })

  it('handles input received during a stall before it fires any timer', () => {
    const { clock, wheel } = setUp()
    const alarms = [new Alarm(), new Alarm()]
    for (const alarm of alarms) wheel.arm(alarm, clock.nowMs + 300)
    clock.jump(400, () => {
      wheel.disarm(alarms[0]!)
      wheel.arm(new Alarm(), clock.nowMs)
    })
    expect(alarms.map((alarm) => alarm.firedAt.length)).toEqual([0, 1])
  })

  it('uses one timer of the clock, and none if nothing is set', () => {
    const { clock, wheel } = setUp()
    const alarms = Array.from({ length: 1_000 }, () => new Alarm())
    alarms.forEach((alarm, index) => {
      wheel.arm(alarm, clock.nowMs + 1_000 - index)
    })
    expect(clock.timers).toBe(1)
    clock.advance(2_000)
    expect(clock.timers).toBe(0)
  })

  it('fires nothing after close, and accepts no more timers', () => {
    const { clock, wheel } = setUp()
    const alarm = new Alarm()
    wheel.arm(alarm, clock.nowMs + 10)
    wheel.close()
    wheel.arm(alarm, clock.nowMs + 10)
    clock.advance(100)
    expect(alarm.firedAt).toEqual([])
    expect(clock.timers).toBe(0)
  })
})
