import { expect, it, onTestFinished, vi } from 'vitest'
import { createApp, workflow } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'

it('HOLDFAST_QUEUE_KEYS_SINCE lets a host start with other keys than earlier runs have', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const flowWith = (prefix: string) =>
    workflow('flow', { queue: (user: string) => prefix + user, shards: 1 }, async (_, user: string) => user)
  const host = (prefix: string) =>
    createApp(cluster.db, { name: 'test', workflows: [flowWith(prefix)], watchdogTimeout: 0 })
  const first = await host('old')
  await first.invoke('flow', 'ann')
  await first.close()

  const refusal = await host('new').then(String, String)
  vi.stubEnv('HOLDFAST_QUEUE_KEYS_SINCE', '1')
  await expect(host('new')).rejects.toThrow('HOLDFAST_QUEUE_KEYS_SINCE is "1"; expected a time')
  vi.stubEnv('HOLDFAST_QUEUE_KEYS_SINCE', /HOLDFAST_QUEUE_KEYS_SINCE=(\S+)/.exec(refusal)![1])
  await using second = await host('new')
  expect(await second.invoke('flow', 'ann')).toBe('ann')
})
