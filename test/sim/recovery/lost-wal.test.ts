import { expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

it('a sole survivor that loses its WAL fails reads instead of serving its keys as empty', async () => {
  const cluster = new SimCluster({ seed: 1 })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.put('key', 'kept'))
  for (const id of [2, 3]) cluster.crash(id)
  await cluster.runFor(3_000)
  await cluster.run(() => db.cluster.recover({ lost: [2, 3] }))
  expect(await cluster.run(() => db.get('key'))).toBe('kept')

  cluster.crash(1)
  cluster.node(1).disk.files.drop('wal')
  cluster.restart(1)
  await cluster.runFor(3_000)
  await expect(cluster.run(() => db.get('key'))).rejects.toMatchObject({
    code: expect.stringMatching(/^(UNAVAILABLE|DEADLINE_EXCEEDED)$/),
  })
  const { spans } = await cluster.run(() => db.cluster.planRecovery())
  expect(spans.map(({ source }) => source)).toEqual([null, null])
})
