import { afterEach, describe, expect, it, vi } from 'vitest'
import { renderTallies } from '../../../src/app/process/monitoring/tally-text.js'
import { type Operation, Tally } from '../../../src/app/runtime/base/operations.js'
import { Counts } from '../../../src/platform/console/activity/counts.js'
import {
  ActivityHistory,
  HISTORY_MS,
  NO_HOST,
  OPERATIONS_MAX,
  type Reading,
  type Report,
  SLOT_MS,
} from '../../../src/platform/console/activity/history.js'
import { trafficCharts } from '../../../src/platform/console/pages/traffic.js'

const START_MS = Date.UTC(2027, 0, 1)
const OLD_MS = 86_400_000
const FETCH: Operation = { kind: 'http', type: '', name: 'fetch' }

afterEach(() => vi.useRealTimers())

function totals(operation: Operation, outcome: 'ok' | 'failed', calls: number, durationMs = 1) {
  const tally = new Tally()
  for (let call = 0; call < calls; call++) tally.add(outcome, durationMs)
  return { ...operation, outcomes: tally.outcomes, buckets: tally.buckets }
}

function host(source: string, requests: number, uptimeMs = OLD_MS): Report {
  return { source, uptimeMs, operations: [totals(FETCH, 'ok', requests)] }
}

const up = (...hosts: Report[]): Partial<Reading> => ({ hosts })
const silent = (source: string, ...hosts: Report[]) => ({ hosts, silentHosts: [{ source, reason: 'no answer' }] })
const release = (generation: number, release: number) => ({
  deployment: { generation, release, changedAtMs: START_MS + 15_000 },
})

/** Adds a reading for each slot. Null stands for one that has failed. */
function historyOf(readings: readonly (Partial<Reading> | null)[], history = new ActivityHistory()): ActivityHistory {
  const nothing = {
    hosts: [],
    silentHosts: [],
    runners: [],
    queuedSince: new Map(),
    longestRunning: new Map(),
    deployment: null,
    isAsleep: false,
  }
  for (const [at, reading] of readings.entries())
    if (reading !== null) history.add({ ...nothing, atMs: START_MS + at * SLOT_MS, ...reading })
  vi.useFakeTimers({ now: START_MS + (readings.length - 1) * SLOT_MS })
  return history
}

/** Returns the values between the readings. */
function seriesOf(readings: Parameters<typeof historyOf>[0], title: string, label: string) {
  const chart = trafficCharts(historyOf(readings)).find((each) => each.title === title)!
  return chart.series[label]?.slice(1 - readings.length)
}

const times = <T>(length: number, item: (at: number) => T) => Array.from({ length }, (_, at) => item(at))

describe('the rate of requests', () => {
  it.each([
    ['ignores what a host has counted before the first reading', [up(host('a', 9_000)), up(host('a', 9_010))], [1]],
    ['adds up the hosts', [up(host('a', 0), host('b', 0)), up(host('a', 10), host('b', 20))], [3]],
    ['has all that a new host has counted', [up(), up(host('a', 50, 4_000))], [5]],
    [
      'goes on when a host replaces another',
      [up(host('a', 900)), up(host('a', 920)), up(host('b', 20, 9_000)), up(host('b', 40, 19_000))],
      [2, 2, 2],
    ],
    ['is unknown while no host answers', [up(host('a', 0)), up(host('a', 10)), silent('a')], [1, null]],
    ['stays unknown if that host ends', [up(host('a', 1)), silent('a'), silent('a'), up()], [null, null, 0]],
    ['is filled in when it answers again', [up(host('a', 0)), silent('a'), silent('a'), up(host('a', 60))], [2, 2, 2]],
    [
      'has no spike when one of two hosts answers again',
      [up(host('a', 0), host('b', 0)), silent('a', host('b', 10)), up(host('a', 40), host('b', 20))],
      [3, 3],
    ],
    [
      'has no spike when an old host answers for the first time',
      [silent('a'), up(host('a', 9_000)), up(host('a', 9_010))],
      [null, 1],
    ],
    [
      'counts nothing twice when a young host was missing from the registry',
      [up(), up(host('a', 10, 10_000)), up(), up(host('a', 30, 30_000))],
      [1, 1, 1],
    ],
    ['bridges a failed reading', [up(host('a', 0)), null, up(host('a', 20))], [1, 1]],
    [
      'is unknown for a long time without readings',
      [up(host('a', 0)), ...times(7, () => null), up(host('a', 800)), up(host('a', 810))],
      [...times(8, () => null), 1],
    ],
  ])('%s', (_, readings, expected) => {
    expect(seriesOf(readings, 'Requests', 'ok')).toEqual(expected)
  })

  it('is that of commands and views in an app without visitors', () => {
    const reading = (calls: number) => {
      const operations = (['command', 'view', 'task'] as const).map((kind) => totals({ ...FETCH, kind }, 'ok', calls))
      return up({ source: 'a', uptimeMs: OLD_MS, operations })
    }
    expect(seriesOf([reading(0), reading(10)], 'Requests', 'ok')).toEqual([2])
  })
})

it('the visitors that a runner has turned away are charted, also when its count starts over', () => {
  const readings = [0, 30, 10].map((failed) => ({
    runners: [{ source: 'runner', uptimeMs: OLD_MS, operations: [totals(NO_HOST, 'failed', failed)] }],
  }))
  expect(seriesOf(readings, 'Requests', 'no host')).toEqual([3, 1])
})

it('the latency is that of the calls between two readings', () => {
  const fast = totals(FETCH, 'ok', 1_000, 2)
  const slow = totals(FETCH, 'ok', 10, 400)
  const both = { ...totals(FETCH, 'ok', 1_010), buckets: fast.buckets.map((count, at) => count + slow.buckets[at]!) }
  const readings = [fast, both, both].map((each) => up({ source: 'a', uptimeMs: OLD_MS, operations: [each] }))
  expect(seriesOf(readings, 'Latency', 'p50')).toEqual([(300 + 400) / 2, null])
})

it.each([1.1, 3.1, 26, 120, 260, 1_100, 80_000, 310_000])(
  'the p95 of calls of %d ms is wrong by under a third',
  (ms) => {
    const parts = [totals(FETCH, 'ok', 90, ms), totals(FETCH, 'ok', 9, ms / 10), totals(FETCH, 'ok', 1, ms * 10)]
    const p95 = Counts.sum(parts.map((part) => Counts.sum([part]))).quantileMs(0.95)!
    expect(Math.abs(p95 - ms)).toBeLessThan(ms / 3)
  },
)

it('Prometheus gets 19 buckets of an operation, which include the calls of the finer ones', () => {
  const tally = new Tally()
  for (const ms of [100, 120, 260]) tally.add('ok', ms)
  const family = { name: 'calls', help: '' }
  const buckets = renderTallies({ counter: family, histogram: family }, [[{}, tally]]).match(/le=.*/g)!
  expect(buckets).toHaveLength(19)
  expect(buckets.slice(7, 10)).toEqual(['le="0.1"} 1', 'le="0.25"} 2', 'le="0.5"} 3'])
})

it('a sleeping app has no requests, and its sleep is marked', () => {
  const asleep = { isAsleep: true }
  const [chart] = trafficCharts(historyOf([up(host('a', 0)), up(host('a', 10)), asleep, asleep]))
  expect(chart!.series.ok!.slice(-3)).toEqual([1, 0, 0])
  expect(chart!.sleeps).toEqual([[(START_MS + SLOT_MS) / 1_000, (START_MS + 3 * SLOT_MS) / 1_000]])
})

it('each change of the deployment is marked, but not the one that the console has found', () => {
  const { marks } = historyOf([release(4, 2), release(4, 2), release(5, 3), release(6, 3), release(7, 2)])
  expect(marks.map(({ label }) => label)).toEqual(['release 3', 'settings', 'rollback to 2'])
})

it('a deploy is marked when it happened, and not when it was read', () => {
  expect(historyOf([release(1, 1), release(1, 1), release(2, 2)]).marks).toMatchObject([{ atMs: START_MS + 15_000 }])
})

it('the first deploy and the first requests of a new app are shown', () => {
  const history = historyOf([null, { ...release(1, 1), hosts: [host('a', 7, 2_000)] }], new ActivityHistory(START_MS))
  expect(history.marks).toMatchObject([{ label: 'release 1' }])
  expect(history.summarize(HISTORY_MS).operations).toMatchObject([{ counts: { outcomes: { ok: 7 } } }])
})

it('only the last hour is kept', () => {
  const history = historyOf(times((2 * HISTORY_MS) / SLOT_MS + 1, (at) => up(host('a', at))))
  const { seconds, operations } = history.summarize(2 * HISTORY_MS)
  expect([seconds, operations[0]!.counts.total]).toEqual([HISTORY_MS / 1_000, HISTORY_MS / SLOT_MS])
})

it('a host that invents operations cannot make the history grow', () => {
  const invented = (at: number) => times(1_000, (n) => totals({ ...FETCH, name: `${at} ${n}` }, 'ok', 1))
  const history = historyOf(times(5, (at) => up({ source: 'a', uptimeMs: OLD_MS, operations: invented(at) })))
  expect(history.summarize(HISTORY_MS).operations).toHaveLength(OPERATIONS_MAX)
})
