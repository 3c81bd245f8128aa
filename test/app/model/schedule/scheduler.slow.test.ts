import { describe, expect, it } from 'vitest'
import { fn, type Occurrence, type ScheduleOptions, schedule } from '../../../../src/app/index.js'
import type { Outcome } from '../../../../src/app/model/entity/calls/outcome.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { EntityMachine, type Transition } from '../../../../src/app/model/entity/machine.js'
import { decode, encode } from '../../../../src/app/model/entity/values/values.js'
import { SCHEDULER, scheduler } from '../../../../src/app/model/schedule/scheduler.js'
import type { SchedulerState } from '../../../../src/app/model/schedule/state.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const START = Date.UTC(2027, 0)
const job = fn('job', () => {})

/** Drives the scheduler's state machine with one schedule, in place of its host and its runs. */
class Driver {
  nowMs = START
  readonly starts: { id: string; atMs: number }[] = []
  readonly replies: Outcome[] = []
  readonly #machine = new EntityMachine(
    scheduler,
    { shard: { app: 'app', type: SCHEDULER.type, number: 0 }, id: 'main' },
    null,
    appLimits,
  )

  constructor(options: Partial<ScheduleOptions> = {}) {
    this.register(0, options)
  }

  get status() {
    return (this.#machine.state as SchedulerState).schedules.get('s')!
  }

  get hours(): number[] {
    return this.starts.map(({ atMs }) => (atMs - START) / HOUR)
  }

  register(generation: number, options: Partial<ScheduleOptions> = {}, name = 's'): void {
    this.call('register', [generation, [{ ...schedule(name, { cron: '@hourly', ...options }, job) }]])
  }

  call(name: string, args: unknown[] = ['s'], caller = '/'): Outcome {
    const { transition, outcome } = this.#machine.call(
      { id: '', issuedAt: 0, name, caller, args: encode(args) },
      this.nowMs,
    )
    this.#deliver(transition)
    return decode(outcome)
  }

  /** Lets time pass without a host, and then catches up. */
  jump(ms: number): void {
    const untilMs = this.nowMs + ms
    const dueMs = () => this.#machine.pending.timers.dueMsOf('due:s')
    this.nowMs = untilMs
    while (Number.isFinite(dueMs()) && this.status.nextAt! <= untilMs) {
      this.nowMs = Math.max(this.nowMs, dueMs())
      this.#deliver(this.#machine.fireTimer('due:s', this.nowMs))
    }
  }

  finishAll(): void {
    while (this.status.running.length > 0)
      this.call('childEnded', [{ status: 'completed' }], `job/${this.status.running[0]!.id}`)
  }

  #deliver({ commit }: Transition): void {
    for (const message of commit.sends ?? []) {
      this.starts.push({ id: message.to, atMs: (message.args[0] as Occurrence).scheduledAt })
      this.#deliver(this.#machine.settleMessage(message, this.replies.shift() ?? {}, this.nowMs))
    }
  }
}

/** Finds the first instant of each day at which a wall clock shows `time` or later, without a cron library. */
function dailyTimes(timeZone: string, time: string): number[] {
  const { format } = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' })
  const dayOf = (ms: number) => Date.parse(format(ms).slice(0, 10)) - (format(ms).slice(11) < time ? DAY : 0)
  const times: number[] = []
  for (let ms = START, day = dayOf(ms); ms <= START + 365 * DAY; ms += HOUR / 2) {
    if (dayOf(ms) <= day) continue
    times.push(ms)
    day += DAY
    ms += 22 * HOUR
  }
  return times
}

describe.each([
  ['Europe/Berlin', '30 2 * * *', '02:30', { overlap: 'allow', catchUp: 'all' }],
  ['America/New_York', '30 1 * * *', '01:30', { overlap: 'queue', catchUp: 'latest' }],
  ['Australia/Lord_Howe', '0 2 * * *', '02:00', { overlap: 'skip', catchUp: 'none' }],
] as const)('a year in %s', (timeZone, cron, time, policies) => {
  const expected = dailyTimes(timeZone, time)

  it('has one run a day, also when daylight saving time skips or repeats its time', () => {
    const driver = new Driver({ cron, timeZone, ...policies })
    for (const atMs of expected) {
      driver.jump(atMs - driver.nowMs)
      driver.finishAll()
    }
    expect(expected).toHaveLength(365)
    expect(driver.starts.map(({ atMs }) => atMs)).toEqual(expected)
  })

  it('starts each occurrence once or counts it as skipped, despite outages, slow runs and deploys', () => {
    const driver = new Driver({ cron, timeZone, ...policies })
    const random = new SeededRandom(1)
    for (const [day, atMs] of expected.entries()) {
      if (random.chance(0.3) || (day > 100 && day < 210)) continue
      driver.jump(atMs + random.pick([0, 900, HOUR]) - driver.nowMs)
      if (random.chance(0.5)) driver.finishAll()
      if (random.chance(0.1)) driver.register(day, { cron, timeZone, ...policies })
      const { skipped, queued } = driver.status
      expect(new Set(driver.starts.map(({ id }) => id)).size + skipped + queued.length).toBe(day + 1)
    }
    const times = driver.starts.map(({ atMs }) => atMs)
    expect(times).toEqual(expected.filter((atMs) => times.includes(atMs)))
    expect(times.length).toBeGreaterThan(30)
  })
})

it.each([
  ['30 2,14 * * *', '2027-03-27T23:00Z', ['01:00', '12:30']],
  ['30 2,14 * * *', '2027-10-30T22:00Z', ['00:30', '13:30']],
  ['30 1-3 * * *', '2027-10-30T22:00Z', ['23:30', '00:30', '02:30']],
  ['0,30 2 * * *', '2027-10-30T22:00Z', ['00:00', '00:30']],
  ['0 2,3 * * *', '2027-03-27T23:00Z', ['01:00']],
  ['30 */2 * * *', '2027-10-30T22:00Z', ['22:30', '00:30', '01:30', '03:30']],
])('%s in Berlin, on the day that begins at %s, first occurs at %j in UTC', (cron, midnight, times) => {
  const driver = new Driver()
  driver.nowMs = Date.parse(midnight)
  driver.register(1, { cron, timeZone: 'Europe/Berlin', overlap: 'allow', catchUp: 'all' })
  driver.jump((cron.includes('/') ? 6 : 23) * HOUR)
  expect(driver.starts.map(({ atMs }) => new Date(atMs).toISOString().slice(11, 16))).toEqual(times)
})

describe('the scheduler', () => {
  it.each([
    ['skip', 1, [1]],
    ['queue', 1, [1, 2]],
    ['allow', 3, [1, 2, 3]],
  ] as const)('applies overlap: %s', (overlap, open, hours) => {
    const driver = new Driver({ overlap })
    for (let hour = 1; hour <= 3; hour++) driver.jump(HOUR)
    expect(driver.status.running).toHaveLength(open)
    driver.finishAll()
    expect([driver.hours, driver.status.skipped]).toEqual([hours, 3 - hours.length])
  })

  it.each([
    ['none', 0],
    ['latest', 1],
    ['all', 100],
  ] as const)('applies catchUp: %s after a long outage', (catchUp, count) => {
    const driver = new Driver({ catchUp })
    driver.jump(1_000 * HOUR + 2 * MINUTE)
    expect(driver.status.running).toHaveLength(Math.min(1, count))
    driver.finishAll()
    expect(driver.hours).toEqual(Array.from({ length: count }, (_, at) => 1_001 - count + at))
    expect(driver.status.skipped).toBe(1_000 - count)
  })

  it('ignores lower generations, keeps pauses, counts a new pattern from now, and deletes what a deploy omits', () => {
    const driver = new Driver()
    driver.register(0, {}, 'other')
    driver.nowMs += 2 * DAY
    expect(driver.status.nextAt).toBe(START + HOUR)
    driver.register(2, { cron: '@daily' })
    for (const generation of [0, 1]) driver.register(generation)
    expect(driver.status.nextAt).toBe(START + 3 * DAY)
    driver.call('pause')
    driver.register(3, { cron: '0 0 29 2 *' })
    expect(driver.status).toMatchObject({ isPaused: true, nextAt: null })
    driver.call('resume')
    expect(driver.status.nextAt).toBe(Date.UTC(2028, 1, 29))
    expect(driver.call('pause', ['other'])).toMatchObject({ rejected: 'NOT_FOUND' })
  })

  it('repeats a start whose outcome is unknown, and continues after one that is refused', () => {
    const driver = new Driver()
    driver.replies.push(
      { failed: 'OUTCOME_UNKNOWN', message: '' },
      { failed: 'INVALID_ARGUMENT', message: 'bad input' },
    )
    driver.jump(HOUR)
    driver.jump(HOUR)
    expect(driver.hours).toEqual([1, 1, 2])
    expect(driver.status).toMatchObject({
      started: 2,
      failed: 1,
      lastRun: { error: 'it could not be started: bad input' },
    })
  })
})

it.each([
  [{ cron: '0 0 30 2 *' }, 'never occurs'],
  [{ cron: '2030-01-01T00:00:00' }, 'five or six fields'],
  [{ cron: '61 * * * *' }, 'minute'],
  [{ timeZone: 'Mars/Olympus' }, 'IANA'],
  [{ overlap: 'never' }, "'queue'"],
  [{ catchUp: 'some' }, "'latest'"],
  [{ input: 'x'.repeat(3_000) }, 'at most 2048 bytes'],
])('schedule() refuses bad options (%#)', (options, message) => {
  expect(() => schedule('s', { cron: '@daily', ...(options as object) }, job)).toThrow(message)
})
