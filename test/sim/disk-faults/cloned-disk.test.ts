import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimNode } from '../../../src/testing/simulator/node.js'
import type { NodeObserver } from '../../../src/testing/simulator/node-options.js'

/**
 * Starts a second process of a node on a copy of its disk. Resolves to a function that returns whether the cluster has
 * rejected that process. The cluster's checkers detect any harm that it does.
 */
async function startCopy(cluster: SimCluster, id: number, rejoins: boolean): Promise<() => boolean> {
  let isRejected = false
  const onRejected = (node: SimNode) => {
    isRejected = true
    cluster.scheduler.schedule(0, () => node.crash(), true)
  }
  const observer: NodeObserver<SimNode> = {
    ...{
      onWalOpened() {},
      onWalWrite: () => () => {},
      onSent() {},
      onApplied() {},
      onStateWrite() {},
      onStateDelete() {},
      onServing() {},
      onWalLost() {},
    },
    onFailed: onRejected,
    onRejected,
  }
  const original = cluster.node(id)
  const copy = original.cloneOnDisk(original.disk.copy(), { random: cluster.random.fork(`copy of ${id}`), observer })
  if (rejoins) await copy.rejoin()
  copy.start()
  return () => isRejected
}

describe('a second process on a copy of the disk of a running node', () => {
  it.each([
    ['unmodified', false],
    ['marked for rejoining', true],
  ])('is rejected while the original keeps serving (the copy is %s)', async (name, rejoins) => {
    const cluster = new SimCluster({ seed: `a copy beside it, ${name}` })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 'before'))
    const ids = cluster.nodes.map((node): number => node.id)
    const copies = await cluster.run(() => Promise.all(ids.map((id) => startCopy(cluster, id, rejoins))))
    // The simulator would report a violation if an original node were rejected.
    expect(await cluster.runWhile(() => !copies.every((isRejected) => isRejected()), 30_000)).toBe(true)
    await cluster.run(() => db.put('a', 'after'))
    expect(await cluster.run(() => db.get('a'))).toBe('after')
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})
