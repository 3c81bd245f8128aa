import { expect, it } from 'vitest'
import { MergeFixture } from './merge-fixture.js'

it('a node that applies two merges in quick succession deletes the records written between them', async () => {
  const fixture = await MergeFixture.start()
  const { cluster, db } = fixture
  await fixture.drain(['l', 'r', 't'])
  await cluster.run(() => db.put('t', 'delays the second merge'))
  await cluster.runFor(500)
  cluster.crash(3)
  await fixture.waitFor(() => fixture.ranges === 3)
  await cluster.run(async () => {
    await db.put('m', 'gone')
    await db.delete('m')
    await db.delete('t')
  })
  await fixture.waitFor(() => fixture.ranges === 2)
  cluster.restart(3)
  await fixture.expectSettled(2)
  expect(await cluster.run(() => db.get('m'))).toBeUndefined()
})
