import { describe, expect, it } from 'vitest'
import { POLICY_KEY } from '../../../src/common/base/keyspace.js'
import { RANGE_VERSION } from '../../../src/common/base/range-version.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const NEXT = RANGE_VERSION + 1
const WAIT_MS = 30_000
/** Longer than the interval at which leaders check whether they may raise it. */
const LONG_MS = 10_000

/** The different range versions of all replicas. */
function versionsOf(cluster: SimCluster): readonly number[] {
  const replicas = cluster.nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
  return [...new Set(replicas.map(({ machine }) => machine.bookkeeping.rangeVersion))]
}

/** Ends the node's process and starts another program on its disk. */
async function restart(cluster: SimCluster, id: number, rangeVersion: number): Promise<void> {
  cluster.crash(id)
  cluster.node(id).rangeVersion = rangeVersion
  cluster.restart(id)
  await cluster.runWhile(() => !cluster.node(id).isServing, WAIT_MS)
}

describe('the range version', () => {
  it('rises on all replicas when all of their programs support it; until then a node may return to its former program', async () => {
    const cluster = new SimCluster({ seed: 5, nodes: 3 })
    await cluster.start()
    await restart(cluster, 1, NEXT)
    await restart(cluster, 2, NEXT)
    await cluster.runFor(LONG_MS)
    expect(Math.max(...versionsOf(cluster))).toBe(RANGE_VERSION)
    await restart(cluster, 1, RANGE_VERSION)
    await restart(cluster, 3, NEXT)
    await cluster.runFor(LONG_MS)
    expect(Math.max(...versionsOf(cluster))).toBe(RANGE_VERSION)
    await restart(cluster, 1, NEXT)
    expect(await cluster.runWhile(() => `${versionsOf(cluster)}` !== `${NEXT}`, WAIT_MS)).toBe(true)
    expect(cluster.violations).toEqual([])
  })

  it('keeps placement and its settings waiting for the last node of version 1', async () => {
    const cluster = new SimCluster({ seed: 7, nodes: 3 })
    cluster.node(3).rangeVersion = 1
    await cluster.start()
    const pause = () => cluster.run(() => cluster.client().cluster.configure({ paused: true }))
    await expect(pause()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await restart(cluster, 3, RANGE_VERSION)
    await pause()
  })

  it('of a cluster made by 0.1.0 rises only when an operator says so, and no user is stored before', async () => {
    const cluster = new SimCluster({ seed: 8, nodes: 3 })
    for (const node of cluster.nodes) node.rangeVersion = 2
    await cluster.start()
    await cluster.runFor(LONG_MS)
    const close = () => cluster.run(() => cluster.client().auth.finalizeUpgrade())
    const writes = [{ kind: 'delete', key: POLICY_KEY }] as const
    const store = () => cluster.run(() => cluster.clientCore().core.write({ conditions: [], writes, returnCurrent: false }))
    for (const id of [1, 2]) await restart(cluster, id, 3)
    await expect(close()).rejects.toThrow('node 3 runs an older release')
    await restart(cluster, 3, 3)
    await cluster.runFor(LONG_MS)
    await expect(store()).rejects.toThrow("can't go back to release 0.1.0")
    expect(Math.max(...versionsOf(cluster))).toBe(2)
    await close()
    await store()
    expect(Math.max(...versionsOf(cluster))).toBe(3)
  })

  it('a program that is too old for it ends, and reports which version is needed', async () => {
    const cluster = new SimCluster({ seed: 6, nodes: 3 })
    for (const node of cluster.nodes) node.rangeVersion = NEXT
    await cluster.start()
    expect(await cluster.runWhile(() => `${versionsOf(cluster)}` !== `${NEXT}`, WAIT_MS)).toBe(true)
    cluster.crash(2)
    cluster.node(2).rangeVersion = RANGE_VERSION
    cluster.restart(2)
    await cluster.runFor(LONG_MS)
    const knows = `at range version ${NEXT}, and this binary supports up to ${RANGE_VERSION}: start a newer version`
    expect(cluster.violations.join('\n')).toContain(knows)
  })
})
