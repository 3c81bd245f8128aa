import { expect, it } from 'vitest'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const DATA = 2 as RangeId
/** Expires after the leader has stepped down for lack of replies, but before the other nodes elect a new one. */
const TIMEOUT_MS = 950

it.each([1, 2, 3])(
  'a write in flight when its leader steps down fails with OUTCOME_UNKNOWN, and the next leader may apply it (seed %i)',
  async (seed) => {
    const cluster = new SimCluster({ seed: `unknown ${seed}` })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 'before'))
    const leader = cluster.leaderOf(DATA)!
    const { endpoint, store } = cluster.node(leader)
    // The followers receive the leader's entries, but their replies are lost.
    for (const other of cluster.nodes) if (other.id !== leader) cluster.network.block(other.endpoint, endpoint)
    let outcome = ''
    await cluster.run(async () => {
      await db.put('a', 'after', { timeout: TIMEOUT_MS }).catch((error: unknown) => {
        outcome =
          error instanceof HoldfastError
            ? `${error.code}, may have been applied: ${error.mayHaveBeenApplied}`
            : `${error}`
      })
    })
    expect(store!.replica(DATA)!.isLeader).toBe(false)
    expect(outcome).toBe('OUTCOME_UNKNOWN, may have been applied: true')
    cluster.network.healAll()
    expect(await cluster.run(() => db.get('a', { timeout: 20_000 }))).toBe('after')
    expect(cluster.violations).toEqual([])
  },
)
