import { expect } from 'vitest'
import type { RangeId } from '../../src/common/base/ids.js'
import type { SimCluster } from '../../src/testing/simulator/cluster.js'

/** Writes `count` values of about `bytes` bytes each under a key prefix. Returns the keys and values. */
export async function fill(
  cluster: SimCluster,
  prefix: string,
  count: number,
  bytes = 200,
): Promise<Map<string, string>> {
  const db = cluster.client()
  const written = new Map<string, string>()
  const filler = 'x'.repeat(bytes)
  await cluster.run(async () => {
    for (let at = 0; at < count; at++) {
      const [key, value] = [`${prefix}${at}`, `${at}/${filler}`]
      await db.put(key, value)
      written.set(key, value)
    }
  })
  return written
}

/** Asserts that every key in `written` has its value. */
export async function expectValues(cluster: SimCluster, written: ReadonlyMap<string, string>): Promise<void> {
  const db = cluster.client()
  const keys = [...written.keys()]
  for (let from = 0; from < keys.length; from += 100) {
    const page = keys.slice(from, from + 100)
    expect(await cluster.run(() => db.getMany(page))).toEqual(page.map((key) => written.get(key)))
  }
}

/**
 * Lists the replicas in the leader's descriptor of a range, each as `REPLICA@NODE ROLE`. Empty if there is no leader.
 */
export function replicasOf(cluster: SimCluster, range: number): string[] {
  const leader = cluster.leaderOf(range)
  const replicas = leader === null ? [] : cluster.node(leader).store!.replica(range as RangeId)!.descriptor.replicas
  return replicas.map(({ replica, node, role }) => `${replica}@${node} ${role}`)
}
