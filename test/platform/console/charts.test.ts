import { expect, it } from 'vitest'
import type { NodeReport } from '../../../src/client/index.js'
import { RequestCounter } from '../../../src/common/base/request-counter.js'
import { packageRoot } from '../../../src/common/process/package.js'
import { nodeCharts } from '../../../src/platform/console/charts.js'
import { type AppFigures, appCharts, restrictedTo } from '../../../src/platform/console/figures.js'
import { nodesTable } from '../../../src/platform/console/pages/cluster.js'

const { valuesOf } = await import(`${packageRoot()}/assets/console/series.js`)

function sample(time: number, counters: readonly RequestCounter[]) {
  const nodes = counters.map((counter, id) => ({ id, requests: counter.totals() }) as NodeReport)
  return nodeCharts(nodes).map((chart) => ({ ...chart, time }))
}

function between(before: readonly object[], after: readonly object[]) {
  return Object.assign({}, ...after.map((chart, at) => valuesOf(chart, before[at])))
}

function afterReads(reads: number, latencyMs: number, counter = new RequestCounter()) {
  for (let n = 0; n < reads; n++) counter.record('read', 'OK', latencyMs)
  return counter
}

it('charts show the rates and percentiles of all nodes since the previous sample', () => {
  const [fast, slow] = [afterReads(1_000, 5_000), new RequestCounter()]
  const before = sample(0, [fast, slow])
  for (const code of ['CONDITION_FAILED', 'CONFLICT', 'NOT_LEADER', 'OVERLOADED'] as const)
    fast.record('mutation', code, null)
  const { p50, p99, ...rates } = between(before, sample(2_000, [afterReads(90, 1, fast), afterReads(10, 100, slow)]))
  expect(rates).toEqual({ reads: 50, writes: 1.5, errors: 0.5, conflicts: null })
  expect(Math.abs(Math.log2(p50))).toBeLessThan(0.5)
  expect(Math.abs(Math.log2(p99 / 100))).toBeLessThan(0.5)
})

it('a node that restarts or becomes reachable again causes no spike', () => {
  const before = sample(0, [afterReads(5, 1), afterReads(500, 1)])
  const after = sample(1_000, [afterReads(8, 1), afterReads(1, 1), afterReads(900, 1)])
  expect(between(before, after).reads).toBe(3)
  expect(between([], after)).toMatchObject({ reads: null, p99: null })
})

it('shows the rate of conflicts, and the oldest lock with the range that it waits for', () => {
  const nodes = (conflicts: number) => {
    const transactions = { open: 1, conflicts, oldestLock: { range: 4, home: 7, ageMs: 12_000 } }
    return [{ id: 1, replicas: 1, leaders: 1, uptimeMs: null, transactions } as NodeReport]
  }
  const at = (time: number, conflicts: number) => nodeCharts(nodes(conflicts)).map((chart) => ({ ...chart, time }))
  expect(between(at(0, 10), at(2_000, 16))).toMatchObject({ conflicts: 3, n1: 12 })
  expect(nodesTable(nodes(16)).toString().replaceAll(/<.*?>/g, ' ')).toMatch(
    /16 +12 s +in range +4 , waits for range +7/,
  )
})

it('the history of the charts has only the types that the viewer may inspect', () => {
  const figures = (commits: Record<string, number>): AppFigures => ({
    types: Object.entries(commits).map(([type, commits]) => ({
      app: 'shop',
      type,
      category: 'entity',
      commits,
      running: 0,
      stuck: 0,
      lag: 0,
    })),
    loads: [],
  })
  const commitsChart = (time: number, apps: AppFigures) => {
    const [chart] = appCharts(restrictedTo(figures({ cart: 0 }), { time, cluster: null, apps }))
    return [{ ...chart, time }]
  }
  const before = commitsChart(0, figures({ cart: 10, payroll: 0 }))
  expect(between(before, commitsChart(2_000, figures({ cart: 16, payroll: 500 })))).toEqual({ shop: 3 })
})
