import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

const DATA_RANGE = 2

async function startCluster(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, freeze: true })
  await cluster.start()
  return cluster
}

async function errorCodeOf(call: () => Promise<unknown>): Promise<string> {
  try {
    await call()
  } catch (error) {
    return (error as { code?: string }).code ?? String(error)
  }
  return 'answered'
}

describe('the SDK on the simulated cluster', () => {
  it('puts, gets, scans and splits', async () => {
    const cluster = await startCluster(1)
    const db = cluster.client()
    await cluster.run(async () => {
      await db.put('a', 1)
      await db.put('b', { deep: [2] })
      await db.cluster.split('b')
      await db.put('c', 'three')
      expect(await db.getMany(['a', 'b', 'c', 'd'])).toEqual([1, { deep: [2] }, 'three', undefined])
      const keys: unknown[] = []
      for await (const { key } of db.scan({ reverse: true })) keys.push(key)
      expect(keys).toEqual(['c', 'b', 'a'])
    })
    expect(cluster.violations).toEqual([])
  })

  it('scans an idle range', async () => {
    const cluster = await startCluster(11)
    const db = cluster.client()
    await cluster.run(() => db.put('a', 1))
    await cluster.runFor(1_000)
    const keys = await cluster.run(async () => {
      const found: unknown[] = []
      for await (const { key } of db.scan()) found.push(key)
      return found
    }, 1_000)
    expect(keys).toEqual(['a'])
  })

  it('finds all acknowledged data after a power failure of all nodes', async () => {
    const cluster = await startCluster(2)
    const db = cluster.client()
    await cluster.run(() => db.put('kept', 'yes'))
    for (const { id } of cluster.nodes) cluster.crash(id)
    for (const { id } of cluster.nodes) cluster.restart(id)
    expect(await cluster.run(() => db.get('kept'))).toBe('yes')
    expect(cluster.violations).toEqual([])
  })

  it('accepts writes within two seconds after the leader crashes', async () => {
    const cluster = await startCluster(3)
    const db = cluster.client()
    await cluster.run(() => db.put('x', 1))
    cluster.crash(cluster.leaderOf(DATA_RANGE)!)
    await cluster.run(() => db.put('x', 2), 2_000)
    expect(await cluster.run(() => db.get('x'))).toBe(2)
    expect(cluster.violations).toEqual([])
  })

  it('fails reads and writes without a majority, and recovers when the majority returns', async () => {
    const cluster = await startCluster(4)
    const db = cluster.client()
    await cluster.run(() => db.put('x', 1))
    cluster.crash(1)
    cluster.crash(2)
    expect(await cluster.run(() => errorCodeOf(() => db.get('x', { timeout: 1_000 })))).toMatch(
      /DEADLINE_EXCEEDED|UNAVAILABLE/,
    )
    const written = await cluster.run(() => errorCodeOf(() => db.put('x', 2, { timeout: 1_000 })))
    expect(written).toMatch(/DEADLINE_EXCEEDED|UNAVAILABLE|OUTCOME_UNKNOWN/)
    cluster.restart(1)
    await cluster.run(() => db.put('x', 3))
    expect(await cluster.run(() => db.get('x'))).toBe(3)
    expect(cluster.violations).toEqual([])
  })

  it('never reads stale data from a partitioned leader', async () => {
    const cluster = await startCluster(5)
    const [old, other] = [cluster.client(), cluster.client()]
    await cluster.run(() => old.put('x', 'before'))
    const leader = cluster.leaderOf(DATA_RANGE)!
    for (const { endpoint } of cluster.nodes) {
      if (endpoint === `node ${leader}`) continue
      cluster.network.block(endpoint, `node ${leader}`)
      cluster.network.block(`node ${leader}`, endpoint)
    }
    // `old` still has the partitioned leader in its route cache, while `other` finds the new leader.
    const timeoutMs = 20_000
    await cluster.run(() => other.put('x', 'after', { timeout: timeoutMs }))
    expect(await cluster.run(() => old.get('x', { timeout: timeoutMs }))).toBe('after')
    expect(cluster.violations).toEqual([])
  })

  it('executes a retried conditional write once while leaders crash', async () => {
    const cluster = await startCluster(6)
    const db = cluster.client()
    await cluster.run(() => db.put('counter', 0))
    for (let round = 1; round <= 5; round++) {
      const entry = await cluster.run(() => db.getEntry('counter'))
      const put = cluster.run(() => db.put('counter', round, { ifVersion: entry!.version, timeout: 30_000 }), 30_000)
      const leader = cluster.leaderOf(DATA_RANGE)!
      cluster.scheduler.schedule(0.3 * round, () => cluster.crash(leader))
      cluster.scheduler.schedule(1_500, () => cluster.restart(leader))
      await put
      await cluster.runFor(2_000)
    }
    expect(await cluster.run(() => db.get('counter'))).toBe(5)
    expect(cluster.violations).toEqual([])
  })

  it('keeps both ranges of a split if the power fails immediately afterwards', async () => {
    const cluster = await startCluster(7)
    const db = cluster.client()
    const keys = Array.from({ length: 20 }, (_, at) => `key ${String(at).padStart(2, '0')}`)
    await cluster.run(() => Promise.all(keys.map((key) => db.put(key, key))))
    await cluster.run(() => db.cluster.split('key 10'))
    for (const { id } of cluster.nodes) cluster.crash(id)
    for (const { id } of cluster.nodes) cluster.restart(id)
    expect(await cluster.run(() => db.getMany(keys))).toEqual(keys)
    await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})

describe('the simulated cluster', () => {
  it('reports a call that never settles', async () => {
    const cluster = await startCluster(8)
    await expect(cluster.run(() => new Promise(() => {}), 500)).rejects.toThrow('not settled after 500 ms')
  })

  it('stops at the first violation and reports it', async () => {
    const cluster = await startCluster(9)
    const before = cluster.nowMs
    cluster.scheduler.schedule(100, () => cluster.report('planted'))
    await cluster.runFor(1_000)
    expect(cluster.violations).toEqual(['planted'])
    expect(cluster.nowMs).toBe(before + 100)
  })

  it('splits the data ranges at the given keys', async () => {
    const cluster = new SimCluster({ seed: 10, splitAt: [rawKey('g'), rawKey('p')] })
    await cluster.start()
    const ranges = await cluster.run(() => cluster.client().cluster.ranges())
    expect(ranges).toHaveLength(4)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})
