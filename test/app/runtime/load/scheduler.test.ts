import { expect, it } from 'vitest'
import { HostScheduler } from '../../../../src/app/runtime/base/host-scheduler.js'
import { SimProcess } from '../../../../src/testing/simulator/world/process.js'
import { Scheduler } from '../../../../src/testing/simulator/world/scheduler.js'

function setUp() {
  const time = new Scheduler()
  const fail = (error: unknown) => expect.fail(String(error))
  const process = new SimProcess({ scheduler: time, flushMicrotasks: true, onFatal: fail, onBug: fail })
  const scheduler = new HostScheduler(process.clock)
  /** Submits work, and returns counters of what becomes of it. */
  const submit = (queue: 'call' | 'request' | 'background', key: string, { count = 1, costMs = 2 } = {}) => {
    const tally = { ran: 0, refused: 0 }
    const run = () => {
      process.spend(costMs)
      tally.ran++
    }
    const refuse = () => {
      tally.refused++
    }
    for (let at = 0; at < count; at++) {
      if (queue === 'background') scheduler.background('timers', key, { run })
      else scheduler[queue](key, { run, refuse })
    }
    return tally
  }
  return { time, process, scheduler, submit }
}

it.each(['call', 'request', 'background'] as const)('runs %s work at once if it takes no time', (queue) => {
  expect(setUp().submit(queue, 'a', { count: 1_000, costMs: 0 }).ran).toBe(1_000)
})

it('lets a timer fire between two slices', async () => {
  const { time, process, submit } = setUp()
  const fired = new Promise((resolve) => process.clock.setTimer(100, () => resolve(time.nowMs)))
  submit('call', 'a', { count: 200 })
  await time.runUntil(500)
  expect(await fired).toBeLessThanOrEqual(150)
})

it('gives background work a tenth of the time while requests wait', async () => {
  const { time, submit } = setUp()
  submit('request', 'a', { count: 1_000 })
  const batch = submit('background', 'mail', { count: 1_000 })
  await time.runUntil(800)
  expect(batch.ran).toBeCloseTo(40, -1)
})

it('gives each type the same time, whatever its work costs', async () => {
  const { time, submit } = setUp()
  const mail = submit('background', 'mail', { count: 1_000, costMs: 20 })
  const checkout = submit('background', 'checkout', { count: 1_000, costMs: 1 })
  await time.runUntil(1_000)
  expect(checkout.ran / mail.ran).toBeCloseTo(20, -1)
})

it('counts the time that follows an await', async () => {
  const { time, process, scheduler, submit } = setUp()
  submit('background', 'mail', { costMs: 50 })
  for (let at = 0; at < 500; at++) void scheduler.backgroundTurn('steps', 'mail').then(() => process.spend(2))
  await time.runUntil(100)
  expect(process.clock.monotonicMs()).toBeLessThanOrEqual(150)
})

it("admits a request during a flood of the app's own calls", async () => {
  const { time, submit } = setUp()
  submit('call', 'app', { count: 1_000 })
  const visit = submit('request', 'ann')
  await time.runUntil(100)
  expect(visit.ran).toBe(1)
})

it('only queues a short burst', async () => {
  const { time, submit } = setUp()
  const burst = submit('request', 'a', { count: 450 })
  await time.runUntil(2_000)
  expect(burst).toEqual({ ran: 450, refused: 0 })
})

it('refuses nothing because of one long pause', async () => {
  const { time, submit } = setUp()
  submit('request', 'a', { count: 2, costMs: 1_500 })
  const burst = submit('request', 'b', { count: 50 })
  await time.runUntil(5_000)
  expect(burst).toEqual({ ran: 50, refused: 0 })
})

it('refuses only the client that floods', async () => {
  const { time, submit } = setUp()
  const flood = submit('request', 'mallory', { count: 5_000 })
  const visits = submit('request', 'ann', { count: 100 })
  await time.runUntil(2_000)
  expect(visits).toEqual({ ran: 100, refused: 0 })
  expect(flood.refused).toBeGreaterThan(4_000)
})

it('names background work that is far behind, and drops none of it', async () => {
  const { time, scheduler, submit } = setUp()
  const batch = submit('background', 'invoice', { count: 120, costMs: 100 })
  await time.runUntil(11_000)
  expect(scheduler.overload?.queue).toBe('timers of invoice')
  await time.runUntil(13_000)
  expect([batch.ran, scheduler.overload]).toEqual([120, null])
})

it('keeps serving requests while the work between the slices never ends', async () => {
  const { time, process, submit } = setUp()
  const commit = () => {
    process.spend(20)
    process.clock.defer(commit)
  }
  const visits = submit('request', 'a', { count: 1_000 })
  commit()
  await time.runUntil(800)
  expect(visits.ran).toBeGreaterThan(170)
})

it('accepts the waiting connections promptly, although requests take their time outside the slices', async () => {
  const { time, process, scheduler } = setUp()
  let waiting = 300
  const run = () => process.clock.defer(() => process.spend(20))
  // Like Node.js, this accepts one connection in each iteration of the event loop.
  const accept = () => {
    waiting--
    scheduler.markConnection()
    scheduler.request('a', { run })
    if (waiting > 0) process.clock.defer(accept)
  }
  accept()
  await time.runUntil(500)
  expect(waiting).toBe(0)
})

it('interrupts background work more often after a call', async () => {
  const { time, process, submit } = setUp()
  const fired = new Promise((resolve) => process.clock.setTimer(60, () => resolve(time.nowMs)))
  submit('call', 'ann')
  submit('background', 'mail', { count: 200 })
  await time.runUntil(500)
  expect(await fired).toBeLessThanOrEqual(76)
})
