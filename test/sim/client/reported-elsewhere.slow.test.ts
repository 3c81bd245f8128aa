// Scenarios that users of other stores have reported as bugs, each with the input of its report.
import { expect, it } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { upTo } from '../../app/runtime/entities/fixtures.js'
import { MergeFixture } from '../ranges/merge-fixture.js'
import { withPlacementFixture } from '../replication/placement-fixture.js'
import { ManyWatches } from './many-watches.js'
import { onThreeRanges } from './three-ranges.js'

it('hundreds of watches on one prefix keep up with steady writes (etcd 17529)', async () => {
  const watches = await ManyWatches.start()
  const { cluster } = watches
  const followers = upTo(300).map(() => watches.follow({ prefix: 'pods/' }))
  await cluster.runFor(3_000)
  for (const n of upTo(40)) {
    await watches.put(`pods/${n}`, n)
    await cluster.runFor(10)
  }
  await cluster.runFor(500)
  for (const { changes } of followers) expect(changes).toEqual(upTo(40).map((n) => `pods/${n}=${n}`))
})

it(
  'a batch of 1,000 values of 2,000 characters commits (kv-toolbox 17)',
  onThreeRanges(
    async ({ db }) => {
      await db.batch(upTo(1_000).map((n) => ({ put: [n], value: 'a'.repeat(2_000) })))
      expect(await db.count()).toBe(1_000)
    },
    { nodes: 1, limits },
  ),
)

it(
  'a waiter whose place is revoked does not share the lock with the next one (etcd 16221)',
  onThreeRanges(async ({ cluster, db, sleep }) => {
    const first = await db.lock(['rwtest'])
    let holders = 0
    const hold = async (delayMs: number) => {
      await sleep(delayMs)
      const lock = await cluster.client().lock(['rwtest'])
      holders++
      await sleep(3_000)
      expect([holders, lock.signal.aborted]).toEqual([1, false])
      holders--
      await lock.release()
    }
    const waiters = Promise.all([hold(0), hold(100)])
    await sleep(200)
    const { entries } = await db.scanPage({ prefix: ['rwtest', '$waiter'] })
    expect(await db.delete(entries[0]!.key)).toMatchObject({ deleted: true })
    await first.release()
    await waiters
  }),
)

it(
  'a compare-and-delete succeeds after a renewal (etcd 5003)',
  onThreeRanges(async ({ db, sleep }) => {
    await db.put('claim', 'node1', { ttl: '2s', ifAbsent: true })
    await sleep(1_500)
    await db.expire('claim', '2s', { ifValue: 'node1' })
    await sleep(1_500)
    expect(await db.delete('claim', { ifValue: 'node1' })).toMatchObject({ deleted: true })
  }),
)

it(
  'a count covers its whole span without the end, and refuses a limit (etcd 6145)',
  onThreeRanges(async ({ db }) => {
    for (const n of [1, 2, 3, 4, 5]) await db.put(`key${n}`, `value${n}`)
    const span = { start: 'key1', end: 'key5' }
    expect(await db.count(span)).toBe(4)
    await expect(db.count({ ...span, limit: 2 } as typeof span)).rejects.toThrow('limit')
  }),
)

it('a watch continues after a split and a merge (tiflow 365)', async () => {
  const fixture = await MergeFixture.start()
  const watches = new ManyWatches(fixture.cluster)
  const follower = watches.follow({ prefix: 't/' })
  await fixture.cluster.runFor(500)
  await fixture.drain(['t/0', 't/5000'])
  await fixture.expectSettled(2)
  await watches.put('t/1')
  await watches.put('t/9999')
  await fixture.cluster.runFor(500)
  expect(follower.error).toBeNull()
  expect(follower.changes.toSorted()).toEqual(['t/0=', 't/0=gone', 't/1=1', 't/5000=', 't/5000=gone', 't/9999=1'])
})

it('leaders return to the preferred rack while a dead node cannot be replaced (cockroach 106102)', () => {
  const localities = [0, 1, 2, 0, 1].map((rack) => [`rack=${rack}`])
  return withPlacementFixture({ ranges: 40, nodes: 5, replicas: 5, localities }, async (fixture) => {
    const { cluster, db, sleep } = fixture
    const ledBy = (node: number) => [...cluster.node(node).store!.replicas].filter(({ isLeader }) => isLeader).length
    await db.cluster.configure({ leaderPreference: ['rack=0'], deadAfter: '15s' })
    while (ledBy(1) + ledBy(4) < 41) await sleep(500)
    await db.cluster.configure({ paused: true })
    cluster.crash(ledBy(1) > ledBy(4) ? 1 : 4)
    await fixture.until(({ nodes }) => nodes.some(({ health }) => health === 'dead'))
    await db.cluster.configure({ paused: false })
    await sleep(20_000)
    expect([2, 3, 5].map(ledBy)).toEqual([0, 0, 0])
  })
})
