import { simulate, startLocalCluster } from 'holdfast-server/testing'
import { expect, test } from 'vitest'

test('a write survives a crash of the leader', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  await cluster.run(async () => {
    await cluster.db.put('greeting', 'hello')
    cluster.crash('leader')
    expect(await cluster.db.get('greeting')).toBe('hello')
  })
  await cluster.verify()
})

test('a write can be read back from a real cluster', async () => {
  await using cluster = await startLocalCluster()
  await cluster.db.put('greeting', 'hello')
  expect(await cluster.db.get('greeting')).toBe('hello')
})
