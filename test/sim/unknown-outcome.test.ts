import { expect, it } from 'vitest'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { RangeId } from '../../src/common/base/ids.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'

const DATA = 2 as RangeId
/** After the leader has noticed that it gets no answers, but before the others elect a new one. */
const DEADLINE_MS = 950

it.each([1, 2, 3])(
  'a write that was on its way when its leader lost the lead may be applied by the next one, and is told so (seed %i)',
  async (seed) => {
    const cluster = new SimCluster({ seed: `unknown ${seed}` })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 'before'))
    const leader = cluster.leaderOf(DATA)!
    const { endpoint, store } = cluster.node(leader)
    // The entries of the leader arrive, but no answers return.
    for (const other of cluster.nodes) if (other.id !== leader) cluster.network.block(other.endpoint, endpoint)
    let said = ''
    await cluster.run(async () => {
      await db.put('a', 'after', { timeout: DEADLINE_MS }).catch((error: unknown) => {
        said =
          error instanceof HoldfastError
            ? `${error.code}, may have been applied: ${error.mayHaveBeenApplied}`
            : `${error}`
      })
    })
    expect(store!.replica(DATA)!.isLeader).toBe(false)
    expect(said).toBe('OUTCOME_UNKNOWN, may have been applied: true')
    cluster.network.healAll()
    expect(await cluster.run(() => db.get('a', { timeout: 20_000 }))).toBe('after')
    expect(cluster.violations).toEqual([])
  },
)
