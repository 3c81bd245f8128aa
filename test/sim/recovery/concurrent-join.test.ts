import { expect, it } from 'vitest'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { simNodeInfo } from '../../../src/testing/simulator/bootstrap.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

it('a node that began to join before a recovery is not assigned an id that was declared lost', async () => {
  const cluster = new SimCluster({ seed: 'join' })
  await cluster.start()
  await cluster.runFor(2_000)
  const survivor = cluster.node(cluster.leaderOf(META_RANGE)!)
  const lost = [1, 2, 3].filter((id) => id !== survivor.id)
  for (const id of lost) cluster.crash(id)
  const ids: number[] = []
  const join = () =>
    survivor.store!.join({ ...simNodeInfo(4), token: 'new' }, (result) => {
      if (result.kind === 'joined') ids.push(result.node)
    })
  join()
  await cluster.runFor(3_000)
  await cluster.run(() => cluster.client().cluster.recover({ lost }))
  join()
  join()
  // Stop as soon as the ids are assigned, because the simulator can't connect to a node with a non-consecutive id.
  await cluster.runWhile(() => ids.length < 2, 3_000)
  expect(survivor.recoveries[0]!.lost.map(({ node }) => node)).not.toContain(ids[0])
  expect(ids).toEqual([13, 13])
  expect(cluster.violations).toEqual([])
})
