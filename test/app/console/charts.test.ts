import { expect, it } from 'vitest'
import { nodeCharts } from '../../../src/app/console/charts.js'
import type { NodeReport } from '../../../src/client/index.js'
import { RequestCounter } from '../../../src/common/base/request-counter.js'
import { packageRoot } from '../../../src/common/process/package.js'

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
  for (const code of ['CONDITION_FAILED', 'NOT_LEADER', 'OVERLOADED'] as const) fast.record('mutation', code, null)
  const { p50, p99, ...rates } = between(before, sample(2_000, [afterReads(90, 1, fast), afterReads(10, 100, slow)]))
  expect(rates).toEqual({ reads: 50, writes: 1, errors: 0.5 })
  expect(Math.abs(Math.log2(p50))).toBeLessThan(0.5)
  expect(Math.abs(Math.log2(p99 / 100))).toBeLessThan(0.5)
})

it('a node that restarts or becomes reachable again causes no spike', () => {
  const before = sample(0, [afterReads(5, 1), afterReads(500, 1)])
  const after = sample(1_000, [afterReads(8, 1), afterReads(1, 1), afterReads(900, 1)])
  expect(between(before, after).reads).toBe(3)
  expect(between([], after)).toMatchObject({ reads: null, p99: null })
})
