import { describe, expect, test } from 'vitest'
import { LoopMonitor } from '../../src/server/monitoring/loop-monitor.js'
import { FakeClock } from '../client/fake-clock.js'

function setUp() {
  const clock = new FakeClock()
  const observations: number[] = []
  const monitor = new LoopMonitor({ observe: (_, seconds) => observations.push(seconds), count() {} }, clock)
  return { clock, monitor, observations, storeClock: monitor.clock }
}

/** Advances the time until there is an answer. */
async function advanceUntilSettled(clock: FakeClock, answer: Promise<boolean>): Promise<boolean> {
  let found: boolean | null = null
  void answer.then((value) => {
    found = value
  })
  while (found === null) {
    clock.advance(10)
    await Promise.resolve()
  }
  return found
}

test('the delay of timers is sampled at most ten times a second, and always after a stall', () => {
  const { clock, storeClock, observations: delays } = setUp()
  const tick = () => storeClock.setTimer(20, tick)
  tick()
  for (let ticks = 0; ticks < 11; ticks++) clock.advance(20)
  expect(delays).toEqual([0, 0, 0])
  clock.setTimer(0, () => {
    clock.nowMs += 520
  })
  clock.advance(20)
  clock.advance(0)
  expect(delays.slice(3)).toEqual([0.5])
})

describe('the liveness check', () => {
  test('does not wake a loop that has run recently', async () => {
    const { clock, monitor, storeClock, observations } = setUp()
    for (let i = 0; i < 10; i++) {
      clock.nowMs += 1_500
      storeClock.defer(() => {
        clock.nowMs += 250
      })
      clock.runDeferred()
    }
    expect(await monitor.isRunning(() => expect.unreachable())).toBe(true)
    expect(observations).toEqual(new Array(10).fill(0.25))
  })

  test('wakes an idle loop', async () => {
    const { clock, monitor, storeClock } = setUp()
    clock.nowMs += 60_000
    expect(
      await advanceUntilSettled(
        clock,
        monitor.isRunning(() => storeClock.defer(() => {})),
      ),
    ).toBe(true)
  })

  test('fails if the loop does not run when woken', async () => {
    const { clock, monitor } = setUp()
    clock.nowMs += 60_000
    const from = clock.nowMs
    expect(
      await advanceUntilSettled(
        clock,
        monitor.isRunning(() => {}),
      ),
    ).toBe(false)
    expect(clock.nowMs - from).toBeGreaterThanOrEqual(2_000)
  })
})
