import { expect, it, onTestFinished, vi } from 'vitest'
import { ConsistencyChecker } from '../../../src/store/replicas/background/repair/consistency-checker.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

it.each(['quiescent', 'busy'])('%s ranges each run one consistency check, spread over time', async (state) => {
  const keys = Array.from({ length: 998 }, (_, at) => `k${1_000 + at}`)
  const splitAt = keys.map(rawKey)
  const cluster = new SimCluster({ seed: 1, nodes: 1, splitAt, limits: { digestIntervalMs: 11_000 } })
  await cluster.start()
  const db = cluster.client()
  const startCheck = vi.spyOn(ConsistencyChecker.prototype, 'startCheck')
  onTestFinished(() => startCheck.mockRestore())
  for (let halfSeconds = 0; halfSeconds < 70; halfSeconds++) {
    const before = startCheck.mock.calls.length
    if (state === 'busy' && halfSeconds % 2 === 0) await cluster.run(() => Promise.all(keys.map((key) => db.get(key))))
    await cluster.runFor(500)
    expect(startCheck.mock.calls.length - before).toBeLessThanOrEqual(500)
  }
  const ranges = startCheck.mock.calls.map(([{ range }]) => range)
  expect([ranges.length, new Set(ranges).size]).toEqual([1_000, 1_000])
})
