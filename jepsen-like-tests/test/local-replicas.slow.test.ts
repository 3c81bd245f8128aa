import { expect, it } from 'vitest'
import { startLocalCluster } from '../../src/testing/index.js'
import { LocalReplicaReader } from '../clients/local-replicas.js'

it('reads everything that a node has, over several pages', async () => {
  await using cluster = await startLocalCluster({ nodes: 1 })
  const keys = Array.from({ length: 1_500 }, (_, index) => `k${10_000 + index}`)
  await Promise.all(keys.map((key) => cluster.db.put(key, key)))
  const { version } = await cluster.db.put('last', 'last')
  const own = new LocalReplicaReader(cluster.endpoints[0]!)
  const found: string[] = []
  for await (const { key } of own.scan(version)) found.push(key)
  own.close()
  expect(found).toEqual([...keys, 'last'])
})
