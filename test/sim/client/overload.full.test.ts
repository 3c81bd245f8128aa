import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Holdfast, HoldfastError } from '../../../src/client/index.js'
import { limits } from '../../../src/common/base/limits.js'
import { ReadExecutor } from '../../../src/store/replicas/requests/reads/read-executor.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

// Computing takes no virtual time, so the bottleneck is a slow disk. The limits are scaled down with it, which keeps the
// number of simulated requests small.
const SMALL_NODE = {
  latestCacheBytes: 0,
  coldReadsInFlightMax: 2,
  entryCommandsMax: 1,
  appendMessagesInFlightMax: 2,
  nodeWriteBytesTarget: 4 * 1024,
  writeBufferBytesMax: limits.writeBufferBytesMax,
  tailBytesMax: limits.tailBytesMax,
}
const timeout = 2_000
const WARM_UP_MS = 1.5 * timeout
const MEASURED_MS = 4_000
const KEYS = 20

type Operation = (db: Holdfast, n: number) => Promise<unknown>
const operations = {
  gets: (db, n) => db.get(`key ${n % KEYS}`, { timeout }),
  puts: (db, n) => db.put(`new ${n}`, n, { timeout }),
} satisfies Record<string, Operation>

async function slowCluster(clientRequestsInFlightMax: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 1, syncMsMax: 40, limits: { ...SMALL_NODE, clientRequestsInFlightMax } })
  await cluster.start()
  const db = cluster.client()
  for (let n = 0; n < KEYS; n++) await cluster.run(() => db.put(`key ${n}`, n))
  await cluster.runFor(1_000)
  return cluster
}

/** The throughput of callers that each wait for their reply, and so keep the cluster busy without overloading it. */
async function peakPerSecond(cluster: SimCluster, operation: Operation): Promise<number> {
  const [db, startMs] = [cluster.client(), cluster.nowMs]
  let count = 0
  const caller = async () => {
    while (cluster.nowMs < startMs + MEASURED_MS) await operation(db, count++)
  }
  await cluster.run(() => Promise.all(Array.from({ length: 16 }, caller)))
  return (1_000 * count) / (cluster.nowMs - startMs)
}

/** Schedules calls at a fixed rate. `succeeded` counts those that end after the warm-up. */
function offerLoad(cluster: SimCluster, operation: Operation, perSecond: number) {
  const [db, measuredFromMs] = [cluster.client(), cluster.nowMs + WARM_UP_MS]
  const outcomes = { succeeded: 0, errors: [] as string[], slowestMs: 0 }
  const call = (n: number): void => {
    const startMs = cluster.nowMs
    operation(db, n).then(
      () => {
        if (cluster.nowMs >= measuredFromMs) outcomes.succeeded++
        outcomes.slowestMs = Math.max(outcomes.slowestMs, cluster.nowMs - startMs)
      },
      ({ code }: HoldfastError) => outcomes.errors.push(code),
    )
    cluster.scheduler.schedule(1_000 / perSecond, () => call(n + 1), true)
  }
  call(0)
  return outcomes
}

describe.each(['gets', 'puts'] as const)('at ten times the peak rate of %s', (name) => {
  it.each([
    ['the node', 1, limits.clientRequestsInFlightMax],
    ['the clients', 2, 32],
  ])('with the backlog in %s, throughput holds and a modest client sees no error', async (_, count, inFlightMax) => {
    const cluster = await slowCluster(inFlightMax)
    const peak = await peakPerSecond(cluster, operations[name])
    const greedy = Array.from({ length: count }, () => offerLoad(cluster, operations[name], (10 * peak) / count))
    const modest = offerLoad(cluster, operations[name], peak / 20)
    await cluster.runFor(WARM_UP_MS + MEASURED_MS)

    const succeeded = greedy.reduce((sum, each) => sum + each.succeeded, modest.succeeded)
    expect((1_000 * succeeded) / MEASURED_MS / peak).toBeGreaterThan(0.8)
    expect(modest.errors).toEqual([])
    expect(modest.slowestMs).toBeLessThan(timeout / 4)
    for (const each of greedy) {
      expect(each.errors.length).toBeGreaterThan(each.succeeded)
      expect(each.succeeded).toBeGreaterThan(succeeded / count / 2)
    }
    expect(cluster.violations).toEqual([])
  })
})

it('reads that wait at a node for many attempt timeouts are executed once each', async () => {
  const count = 300
  const cluster = await slowCluster(count)
  const [db, startMs] = [cluster.client(), cluster.nowMs]
  const executed = vi.spyOn(ReadExecutor.prototype, 'serve')
  onTestFinished(() => executed.mockRestore())
  const keys = ['key 0', 'key 1', 'key 2', 'key 3', 'key 4', 'key 5']
  await cluster.run(
    () => Promise.all(Array.from({ length: count }, () => db.getMany(keys, { timeout: 200_000 }))),
    200_000,
  )
  expect(cluster.nowMs - startMs).toBeGreaterThan(5_000)
  expect(executed.mock.calls.length).toBe(count)
})
