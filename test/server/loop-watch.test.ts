import { describe, expect, test } from 'vitest'
import { LoopWatch } from '../../src/server/loop-watch.js'
import { FakeClock } from '../client/fake-clock.js'

function watched() {
  const clock = new FakeClock()
  const turns: number[] = []
  const watch = new LoopWatch({ observe: (_, seconds) => turns.push(seconds), count() {} }, clock)
  return { clock, watch, turns, store: watch.clock }
}

/** Advances the time until there is an answer. */
async function answered(clock: FakeClock, answer: Promise<boolean>): Promise<boolean> {
  let found: boolean | null = null
  void answer.then((is) => {
    found = is
  })
  while (found === null) {
    clock.advance(10)
    await Promise.resolve()
  }
  return found
}

test('the delay of timers is sampled at most ten times a second, and always after a stall', () => {
  const { clock, store, turns: delays } = watched()
  const tick = () => store.setTimer(20, tick)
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

describe('the check whether the event loop runs', () => {
  test('needs no extra turn while there are turns', async () => {
    const { clock, watch, store, turns } = watched()
    for (let i = 0; i < 10; i++) {
      clock.nowMs += 1_500
      store.defer(() => {
        clock.nowMs += 250
      })
      clock.runDeferred()
    }
    expect(await watch.runs(() => expect.unreachable())).toBe(true)
    expect(turns).toEqual(new Array(10).fill(0.25))
  })

  test('requests a turn of an idle node', async () => {
    const { clock, watch, store } = watched()
    clock.nowMs += 60_000
    expect(
      await answered(
        clock,
        watch.runs(() => store.defer(() => {})),
      ),
    ).toBe(true)
  })

  test('fails if there is no turn although one was requested', async () => {
    const { clock, watch } = watched()
    clock.nowMs += 60_000
    const from = clock.nowMs
    expect(
      await answered(
        clock,
        watch.runs(() => {}),
      ),
    ).toBe(false)
    expect(clock.nowMs - from).toBeGreaterThanOrEqual(2_000)
  })
})
