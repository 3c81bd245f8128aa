import { expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { expensive } from '../../support/cases.js'

// `holdfast node rejoin` discards a stopped node's data only if `hasMajorities` is true without that node.

async function lose(cluster: SimCluster, lost: number[]): Promise<void> {
  for (const id of lost) cluster.crash(id)
  await cluster.runFor(3_000)
}

async function recover(cluster: SimCluster, lost: number[]): Promise<void> {
  await lose(cluster, lost)
  await cluster.run(() => cluster.client().cluster.recover({ lost }))
}

async function rejoin(cluster: SimCluster, ids: number[], waitMs: number): Promise<void> {
  for (const id of ids) await cluster.run(() => cluster.rejoin(id))
  await cluster.runFor(waitMs)
}

expensive(it).each<{
  who: string
  nodes?: number
  before?(cluster: SimCluster): Promise<void>
  isDispensable: boolean
}>([
  { who: 'a node of a healthy cluster', isDispensable: true },
  { who: 'the second node of three to stop', before: (cluster) => lose(cluster, [3]), isDispensable: false },
  { who: 'one of two survivors', nodes: 5, before: (cluster) => lose(cluster, [3, 4, 5]), isDispensable: false },
  {
    who: 'the survivor, once the lost nodes are back with empty disks',
    before: (cluster) => lose(cluster, [2, 3]).then(() => rejoin(cluster, [2, 3], 5_000)),
    isDispensable: false,
  },
  {
    who: 'the survivor of a recovery, before its ranges are copied',
    async before(cluster) {
      await recover(cluster, [2, 3])
      await cluster.run(() => cluster.client().cluster.configure({ paused: true }))
      await rejoin(cluster, [2, 3], 2_000)
    },
    isDispensable: false,
  },
  {
    who: 'the survivor of a recovery, after its ranges are copied',
    before: (cluster) => recover(cluster, [2, 3]).then(() => rejoin(cluster, [2, 3], 20_000)),
    isDispensable: true,
  },
  {
    who: 'a node that a recovery has declared lost',
    before: (cluster) => recover(cluster, [1, 2]),
    isDispensable: true,
  },
])('the other nodes can do without $who: $isDispensable', async ({ nodes = 3, before, isDispensable }) => {
  const cluster = new SimCluster({ seed: 1, nodes, replicas: nodes })
  await cluster.start()
  await cluster.run(() => cluster.client().put('key', 'kept'))
  await before?.(cluster)
  cluster.kill(1)
  const { core } = cluster.clientCore()
  expect(await cluster.run(() => core.recovery().hasMajorities())).toBe(isDispensable)
})
