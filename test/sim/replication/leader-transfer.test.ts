import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { DATA } from '../../store/replicas/requests.js'

async function startCluster(seed: number) {
  const cluster = new SimCluster({ seed })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.put('a', 0))
  await cluster.runFor(500)
  const leader = () => cluster.leaderOf(DATA)!
  const followers = () => cluster.nodes.map(({ id }) => id).filter((id) => id !== leader())
  return { cluster, db, leader, followers }
}

describe('leadership transfer', () => {
  it.each([1, 2, 3])('fails no writes when it is repeated under load (seed %i)', async (seed) => {
    const { cluster, db, leader, followers } = await startCluster(seed)
    await cluster.run(async () => {
      let isStopped = false
      let written = 0
      const writing = (async () => {
        while (!isStopped) await db.put('a', ++written)
      })()
      for (let round = 0; round < 6; round++) {
        const [to] = followers() as [NodeId]
        const before = written
        await db.cluster.transferLeader({ range: DATA, to })
        expect(leader()).toBe(to)
        await db.cluster.transferLeader({ range: DATA, to })
        expect(leader()).toBe(to)
        await until(cluster, () => written > before + 3)
      }
      isStopped = true
      await writing
      expect(await db.get('a')).toBe(written)
    })
    expect(cluster.violations).toEqual([])
  })

  it('to a dead node fails before the timeout, and the range keeps serving', async () => {
    const { cluster, db, leader, followers } = await startCluster(4)
    const old = leader()
    const [dead] = followers() as [NodeId]
    cluster.crash(dead)
    await cluster.run(async () => {
      const transfer = db.cluster.transferLeader({ range: DATA, to: dead }, { timeout: 2_000 })
      await expect(transfer).rejects.toMatchObject({ mayHaveBeenApplied: false })
      await db.put('a', 1)
    })
    expect(leader()).toBe(old)
    expect(cluster.violations).toEqual([])
  })

  it('preserves the order of pipelined writes', async () => {
    const { cluster, db, followers } = await startCluster(5)
    await cluster.run(async () => {
      for (let round = 1; round <= 30; round++) {
        const earlier = Array.from({ length: 20 }, (_, at) => db.put('a', `${round}.${at}`))
        const moved = db.cluster.transferLeader({ range: DATA, to: followers()[round % 2]! })
        const later = Array.from({ length: 20 }, (_, at) => db.put('a', `${round}.${20 + at}`))
        expect(await db.get('a')).toBe(`${round}.39`)
        await Promise.all([...earlier, moved, ...later])
        expect(await db.get('a')).toBe(`${round}.39`)
      }
    })
    expect(cluster.violations).toEqual([])
  })
})

async function until(cluster: SimCluster, condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise<void>((resolve) => cluster.scheduler.schedule(10, resolve, true))
}
