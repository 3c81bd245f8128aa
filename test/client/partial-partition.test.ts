// The client shares a machine with node 1, and that machine's link to node 3 is cut. Both nodes still reach node 2, so
// each keeps a quorum for the range that it leads.
import { expect, it } from 'vitest'
import type { Holdfast } from '../../src/client/types.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'

/** The simulated connections take three seconds to time out, and real ones half of that. */
const PAUSE_MS_MAX = 4_500
/** A watch may first ask node 1, which takes this long to conclude that it gets no entries. */
const STALE_REPLICA_MS = 3_000

async function firstChange(db: Holdfast, other: Holdfast): Promise<unknown> {
  for await (const { changes } of db.watch({ prefix: 'remote', from: { snapshot: true } })) {
    const last = changes.at(-1)
    const value = last !== undefined && 'value' in last ? last.value : undefined
    if (value === 2) return value
    if (value === 1) await other.put('remote', 2)
  }
  throw new Error('the watch has ended')
}

const CALLS: Record<string, (db: Holdfast, other: Holdfast) => Promise<unknown>> = {
  'a read': (db, other) => other.put('remote', 2).then(() => db.get('remote')),
  'a write, which is applied once': (db, other) => db.increment('remote').then(() => other.get('remote')),
  'a scan of both ranges': (db) => db.count(),
  'a watch': firstChange,
  'a transaction on both ranges': async (db, other) => {
    await db.transaction(async (tx) => {
      tx.put('remote', (await tx.get<number>('remote'))! + 1)
      tx.delete('local')
    })
    return other.get('remote')
  },
}

function cut(cluster: SimCluster, endpoints: readonly string[]): void {
  const remote = cluster.node(3).endpoint
  for (const endpoint of endpoints) {
    cluster.network.block(endpoint, remote)
    cluster.network.block(remote, endpoint)
  }
}

it.each(Object.keys(CALLS))('a leader that the client cannot reach serves %s', async (name) => {
  const cluster = new SimCluster({ seed: name, forwarding: true })
  await cluster.start()
  const [db, other] = [cluster.client(), cluster.client()]
  await cluster.run(async () => {
    const { range } = await other.cluster.split('m')
    await db.put('local', 1)
    await db.put('remote', 1)
    await other.cluster.transferLeader({ range: 2, to: 1 })
    await other.cluster.transferLeader({ range, to: 3 })
    await db.get('remote')
    cut(cluster, [cluster.clientEndpoints[0]!, cluster.node(1).endpoint])
    const cutMs = cluster.nowMs
    expect(await CALLS[name]!(db, other)).toBe(2)
    expect(cluster.nowMs - cutMs).toBeLessThan(PAUSE_MS_MAX + (name === 'a watch' ? STALE_REPLICA_MS : 0))
    expect(cluster.leaderOf(range)).toBe(3)
  })
})
