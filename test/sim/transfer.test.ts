import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../src/common/base/ids.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { DATA } from '../store/replicas/requests.js'

async function cluster(seed: number) {
  const made = new SimCluster({ seed })
  await made.start()
  const db = made.client()
  await made.run(() => db.put('a', 0))
  await made.runFor(500)
  const leader = () => made.leaderOf(DATA)!
  const followers = () => made.nodes.map(({ id }) => id).filter((id) => id !== leader())
  return { made, db, leader, followers }
}

describe('the leadership of a range can be transferred', () => {
  it.each([1, 2, 3])('around all nodes, while no write fails, seed %i', async (seed) => {
    const { made, db, leader, followers } = await cluster(seed)
    await made.run(async () => {
      let isOver = false
      let written = 0
      const writing = (async () => {
        while (!isOver) await db.put('a', ++written)
      })()
      for (let turn = 0; turn < 6; turn++) {
        const [to] = followers() as [NodeId]
        const before = written
        await db.cluster.transferLeader({ range: DATA, to })
        expect(leader()).toBe(to)
        await db.cluster.transferLeader({ range: DATA, to })
        expect(leader()).toBe(to)
        await until(made, () => written > before + 3)
      }
      isOver = true
      await writing
      expect(await db.get('a')).toBe(written)
    })
    expect(made.violations).toEqual([])
  })

  it('but not to a dead node: that is reported before the deadline, and the range continues to serve', async () => {
    const { made, db, leader, followers } = await cluster(4)
    const old = leader()
    const [dead] = followers() as [NodeId]
    made.crash(dead)
    await made.run(async () => {
      const refused = db.cluster.transferLeader({ range: DATA, to: dead }, { timeout: 2_000 })
      await expect(refused).rejects.toMatchObject({ mayHaveBeenApplied: false })
      await db.put('a', 1)
    })
    expect(leader()).toBe(old)
    expect(made.violations).toEqual([])
  })

  it('and of many writes without waiting the last one wins, in each of 30 rounds', async () => {
    const { made, db, followers } = await cluster(5)
    await made.run(async () => {
      for (let round = 1; round <= 30; round++) {
        const saves = Array.from({ length: 20 }, (_, at) => db.put('a', `${round}.${at}`))
        const moved = db.cluster.transferLeader({ range: DATA, to: followers()[round % 2]! })
        const later = Array.from({ length: 20 }, (_, at) => db.put('a', `${round}.${20 + at}`))
        expect(await db.get('a')).toBe(`${round}.39`)
        await Promise.all([...saves, moved, ...later])
        expect(await db.get('a')).toBe(`${round}.39`)
      }
    })
    expect(made.violations).toEqual([])
  })
})

async function until(made: SimCluster, condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise<void>((resolve) => made.scheduler.schedule(10, resolve, true))
}
