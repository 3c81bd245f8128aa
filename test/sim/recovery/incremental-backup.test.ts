import { expect, it } from 'vitest'
import { numberedKeys, startCluster } from './backup-fixture.js'

it('a backup after the first contains only the keys written or deleted since, even if that history was garbage-collected', async () => {
  const { cluster, db, put, snapshot, follow, kinds, check } = await startCluster({
    limits: { historyRetentionMs: 1_000 },
  })
  await put(1, ...numberedKeys('a', 20), ...numberedKeys('z', 20))
  await snapshot()
  await put(2, 'a3', 'new')
  await cluster.run(() => Promise.all([...numberedKeys('z', 12).map((key) => db.delete(key)), db.cluster.split('a5')]))
  await cluster.runFor(20_000)
  const { chunks } = (await snapshot()).manifest
  expect(chunks.reduce((sum, { records }) => sum + records, 0)).toBe(14)
  await put(3, 'z1', 'a1')
  await follow()
  await put(4, 'z1', 'a1')
  await cluster.runFor(20_000)
  await follow()
  expect(await kinds()).toEqual(['full', 'incremental', 'changes', 'incremental'])
  await check()
})
