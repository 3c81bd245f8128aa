import { expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const table = ['game', 'table', 17] as const

it('a split key inside a key group moves to a boundary of the group, so one batch can always write the whole group', async () => {
  const cluster = new SimCluster({ seed: 1 })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(async () => {
    const members = Array.from({ length: 20 }, (_, seat) => ({ put: [table, 'seat', seat], value: seat }))
    await db.batch(members)
    await db.cluster.split([table, 'seat', 7])
    await db.cluster.split([table, 'seat', 12])
    // Poll, because the meta range learns of a split asynchronously.
    let starts: unknown[] = []
    while (starts.length < 4) starts = (await db.cluster.ranges()).map(({ start }) => start)
    expect(starts.slice(2)).toEqual([[table], [[...table, null]]])
    await db.batch(members)
    await expect(db.cluster.split([table, 'seat', 7])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
