import { describe, expect, it } from 'vitest'
import { RANGE_VERSION } from '../../../src/common/base/range-version.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const NEXT = RANGE_VERSION + 1
const WAIT_MS = 30_000
/** Longer than the interval at which leaders check whether they may raise the range version. */
const LONG_MS = 10_000

/** The distinct range versions of all replicas. */
function versionsOf(cluster: SimCluster): readonly number[] {
  const replicas = cluster.nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
  return [...new Set(replicas.map(({ machine }) => machine.bookkeeping.rangeVersion))]
}

/** Crashes a node and restarts it with a binary that supports `rangeVersion`. */
async function restart(cluster: SimCluster, id: number, rangeVersion: number): Promise<void> {
  cluster.crash(id)
  cluster.node(id).rangeVersion = rangeVersion
  cluster.restart(id)
  await cluster.runWhile(() => !cluster.node(id).isServing, WAIT_MS)
}

function finalize(cluster: SimCluster): Promise<void> {
  return cluster.run(() => cluster.client().cluster.finalizeUpgrade({ timeout: WAIT_MS }))
}

describe('the range version', () => {
  it('rises on all replicas only when the upgrade is finalized, and nodes can be rolled back until then', async () => {
    const cluster = new SimCluster({ seed: 5, nodes: 3 })
    await cluster.start()
    for (const id of [1, 2, 3]) await restart(cluster, id, NEXT)
    await cluster.runFor(LONG_MS)
    expect(versionsOf(cluster)).toEqual([RANGE_VERSION])
    await restart(cluster, 1, RANGE_VERSION)
    await cluster.runFor(LONG_MS)
    await restart(cluster, 1, NEXT)
    await cluster.runFor(LONG_MS)
    await finalize(cluster)
    expect(await cluster.runWhile(() => `${versionsOf(cluster)}` !== `${NEXT}`, WAIT_MS)).toBe(true)
    expect(cluster.violations).toEqual([])
  })

  // One of the three nodes leads the meta range.
  it.each([1, 2, 3])('cannot be finalized while node %i runs an older binary', async (outdated) => {
    const cluster = new SimCluster({ seed: 8, nodes: 3 })
    for (const id of [1, 2, 3]) if (id !== outdated) cluster.node(id).rangeVersion = NEXT
    await cluster.start()
    await cluster.runFor(LONG_MS)
    await expect(finalize(cluster)).rejects.toThrow(`node ${outdated} runs an older release`)
    await cluster.runFor(LONG_MS)
    expect(versionsOf(cluster)).toEqual([RANGE_VERSION])
  })

  it('is unchanged by finalizing if no binary supports a newer one', async () => {
    const cluster = new SimCluster({ seed: 7, nodes: 3 })
    await cluster.start()
    await finalize(cluster)
    await cluster.runFor(LONG_MS)
    expect(versionsOf(cluster)).toEqual([RANGE_VERSION])
  })

  it('stops a binary that is too old, with an error that names the required version', async () => {
    const cluster = new SimCluster({ seed: 6, nodes: 3 })
    for (const node of cluster.nodes) node.rangeVersion = NEXT
    await cluster.start()
    await cluster.runFor(LONG_MS)
    await finalize(cluster)
    expect(await cluster.runWhile(() => `${versionsOf(cluster)}` !== `${NEXT}`, WAIT_MS)).toBe(true)
    cluster.crash(2)
    cluster.node(2).rangeVersion = RANGE_VERSION
    cluster.restart(2)
    await cluster.runFor(LONG_MS)
    const message = `at range version ${NEXT}, and this binary supports up to ${RANGE_VERSION}: start a newer version`
    expect(cluster.violations.join('\n')).toContain(message)
  })
})
