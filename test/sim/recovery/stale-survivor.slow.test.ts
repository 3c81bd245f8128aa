import { expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

/** Starts a cluster and kills node 1, which misses what happens next and later becomes the only survivor. */
async function startWithFirstNodeDown(nodes: number) {
  const cluster = new SimCluster({ seed: 'unseen', nodes, replicas: nodes })
  await cluster.start()
  await cluster.runFor(2_000)
  cluster.kill(1)
  const rejected = new Set<number>()
  cluster.onRejected = ({ id }) => rejected.add(id)
  const recoverFromFirst = async (lost: number[]) => {
    await cluster.run(() => cluster.client().put('key', 'before'))
    await cluster.runFor(500)
    for (const { id } of cluster.nodes) cluster.crash(id)
    cluster.restart(1)
    await cluster.runFor(3_000)
    const db = cluster.client()
    await cluster.run(() => db.cluster.recover({ lost }))
    await cluster.run(() => db.put('key', 'after'))
  }
  return { cluster, rejected, recoverFromFirst }
}

it('after a recovery, a lost node is rejected even if it had rejoined while the survivor was down', async () => {
  const { cluster, rejected, recoverFromFirst } = await startWithFirstNodeDown(5)
  cluster.wipe(2)
  cluster.restart(2)
  await cluster.runFor(10_000)
  await recoverFromFirst([2, 3, 4, 5])
  cluster.restart(2)
  await cluster.runFor(10_000)
  expect([...rejected]).toEqual([2])
})

it('after a recovery, lost nodes are rejected even if they had joined while the survivor was down', async () => {
  const { cluster, rejected, recoverFromFirst } = await startWithFirstNodeDown(3)
  const db = cluster.client()
  while (cluster.nodes.length < 5) {
    cluster.join()
    await cluster.runFor(2_000)
  }
  await cluster.run(() => db.cluster.configure({ deadAfter: 7_000 }))
  await cluster.run(() => db.cluster.decommission(2))
  await cluster.runFor(30_000)
  await recoverFromFirst([2, 3])
  for (const id of [4, 5]) cluster.restart(id)
  await cluster.runFor(10_000)
  for (let n = 0; n < 8; n++) expect(await cluster.run(() => cluster.client().get('key'))).toBe('after')
  expect([...rejected].sort()).toEqual([4, 5])
  const { nodes } = await cluster.run(() => cluster.client().cluster.status())
  expect(nodes.map(({ id }) => id)).toEqual([1, 2, 3])
})
