import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { sampleSeeds } from '../../support/cases.js'

const CALLERS = 4
const KEYS = 200
/** Maximum latency of a call during a graceful restart, in virtual time. An election would take at least 500 ms. */
const CALL_MS_MAX = 100

const keyAt = (at: number) => `k${String(at % KEYS).padStart(3, '0')}`

/** Runs concurrent callers that read and write continuously, and records the highest latency. */
class Load {
  slowestMs = 0
  calls = 0
  #isStopped = false
  readonly #callers: Promise<void>[]

  constructor(cluster: SimCluster, db: Holdfast) {
    this.#callers = Array.from({ length: CALLERS }, async (_, caller) => {
      for (let n = 0; !this.#isStopped; n++) {
        const startMs = cluster.nowMs
        const key = keyAt(caller * 37 + n * 11)
        if (n % 2 === 0) await db.put(key, n)
        else await db.get(key)
        this.slowestMs = Math.max(this.slowestMs, cluster.nowMs - startMs)
        this.calls++
      }
    })
  }

  /** Stops the callers. Rejects with the error of the first failed call. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#callers)
  }
}

function sleep(cluster: SimCluster, ms: number): Promise<void> {
  return new Promise((resolve) => cluster.scheduler.schedule(ms, resolve, true))
}

async function until(cluster: SimCluster, condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(cluster, 10)
}

/** Drains a node, restarts it, and waits until it has nearly caught up. */
async function restart(cluster: SimCluster, id: number): Promise<void> {
  const { store, listener } = cluster.node(id)
  let isDrained = false
  listener!.process.enter(() =>
    store!.drain(() => {
      isDrained = true
    }),
  )
  await until(cluster, () => isDrained)
  expect([...store!.replicas].filter(({ isLeader }) => isLeader)).toEqual([])
  cluster.crash(id)
  await sleep(cluster, 300)
  cluster.restart(id)
  const highestApplied = (range: number) =>
    Math.max(...cluster.nodes.map((node) => node.store?.replica(range as never)?.applied ?? 0))
  await until(cluster, () => {
    const { store: restarted, isServing } = cluster.node(id)
    if (restarted === null || !isServing) return false
    return [...restarted.replicas].every(
      ({ applied, range, leaderNode }) => leaderNode !== null && applied + 100 >= highestApplied(range),
    )
  })
}

describe('a rolling restart under load', () => {
  it.each(sampleSeeds([1, 2, 3]))('neither fails nor delays any call (seed %i)', async (seed) => {
    const cluster = new SimCluster({ seed, splitAt: [rawKey(keyAt(50)), rawKey(keyAt(100)), rawKey(keyAt(150))] })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(async () => {
      await db.put('first', 1)
      const load = new Load(cluster, db)
      await sleep(cluster, 500)
      for (const { id } of cluster.nodes) {
        await restart(cluster, id)
        await sleep(cluster, 500)
      }
      await load.stop()
      expect(load.calls).toBeGreaterThan(1_000)
      expect(load.slowestMs).toBeLessThan(CALL_MS_MAX)
    })
    expect(cluster.violations).toEqual([])
  })
})
