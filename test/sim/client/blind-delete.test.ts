import { describe, expect, it, vi } from 'vitest'
import type { BatchOperation } from '../../../src/client/index.js'
import { BLIND } from '../../../src/common/base/blind-delete.js'
import { BLIND_DELETE_RANGE_VERSION } from '../../../src/common/base/range-version.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { onThreeRanges, putAll, show } from './three-ranges.js'

const EARLIER_VERSION = BLIND_DELETE_RANGE_VERSION - 1

function blindly(...keys: string[]): BatchOperation[] {
  return keys.map((key) => ({ delete: key, [BLIND]: true }))
}

/** For each node, whether its newest record of the key is a tombstone. An ordinary delete of an absent key leaves none. */
function tombstonesOf(cluster: SimCluster, key: string): boolean[] {
  return cluster.nodes.map(({ store, state }) => {
    const replica = [...store!.replicas].find(({ descriptor }) => descriptor.span.end === null)!
    return state!.peek({ storage: replica.storageOf(rawKey(key)), key: rawKey(key) })?.value === null
  })
}

describe('a blind delete', () => {
  it.each([
    { where: 'one range', keys: ['a', 'absent'], left: 'b=2 k=3 z=4' },
    { where: 'several ranges', keys: ['a', 'k', 'missing', 'z'], left: 'b=2' },
  ])('in $where leaves the keys that an ordinary one would', ({ keys, left }) =>
    onThreeRanges(async ({ db }) => {
      await putAll(db, { a: 1, b: 2, k: 3, z: 4 })
      const { results } = await db.batch([...blindly(...keys), { increment: '~count', by: 7 }])
      expect(results).toEqual([7])
      expect(await show(db.scan({ end: '~' }))).toBe(left)
    })(),
  )

  it(
    'has no effect if a condition of its batch fails',
    onThreeRanges(async ({ db }) => {
      await putAll(db, { a: 1, z: 2 })
      const failing = db.batch([...blindly('a', 'z'), { check: 'k', ifValue: 1 }])
      await expect(failing).rejects.toMatchObject({ code: 'CONDITION_FAILED' })
      expect(await show(db.scan())).toBe('a=1 z=2')
    }),
  )

  it(
    'is not read by any replica',
    onThreeRanges(async ({ db, cluster, sleep }) => {
      await putAll(db, { a: 1, b: 2 })
      await sleep(500)
      const spies = cluster.nodes.map(({ state }) => vi.spyOn(state!, 'peek'))
      await db.batch([...blindly('a'), { delete: 'b' }])
      await sleep(500)
      const keysRead = spies.flatMap(({ mock }) => mock.calls.map(([{ key }]) => key))
      expect(keysRead).toContain(rawKey('b'))
      expect(keysRead).not.toContain(rawKey('a'))
    }),
  )

  it('is an ordinary one until the upgrade is finalized, because older replicas could not apply it', async () => {
    const cluster = new SimCluster({ seed: 1, nodes: 3, rangeVersion: EARLIER_VERSION })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 1))
    await cluster.run(() => db.batch(blindly('a', 'before')))
    await cluster.runFor(500)
    expect(await cluster.run(() => db.get('a'))).toBeUndefined()
    expect(tombstonesOf(cluster, 'before')).toEqual([false, false, false])

    await cluster.run(() => db.cluster.finalizeUpgrade())
    await cluster.runFor(5_000)
    await cluster.run(() => db.batch(blindly('after')))
    await cluster.runFor(500)
    expect(tombstonesOf(cluster, 'after')).toEqual([true, true, true])
    expect(cluster.violations).toEqual([])
  })
})
