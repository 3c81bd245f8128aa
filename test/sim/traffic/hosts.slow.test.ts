import { expect, it } from 'vitest'
import { Counter, idleTraffic, startHosts, upTo } from './fleets.js'

/** Starts hosts that own shards, and whose links have become idle. */
async function startUsedHosts(count: number) {
  const { cluster, hosts, caller } = await startHosts(count)
  const callAll = () => cluster.run(() => Promise.all(upTo(100).map((id) => caller.entity(Counter, `${id}`).add())))
  await callAll()
  await cluster.runFor(3_000)
  return { cluster, hosts, caller, callAll }
}

it('idle hosts ping two others on every tick, and the rest every ten seconds', async () => {
  const count = 20
  const { cluster } = await startHosts(count)
  // Hosts would have closed silent connections by then.
  await cluster.runFor(20_000)
  const restingLinks = count * (count - 3) + count
  const pings = 5 * 2 * count + restingLinks / 10
  expect((await idleTraffic(cluster)).byType.hostFrame).toBeCloseTo(2 * pings, 0)
})

it.each([
  { failed: 1, withinMs: 1_000 },
  { failed: 9, withinMs: 1_400 },
])(
  'calls on idle links avoid $failed of 12 hosts that have been silent for $withinMs ms',
  async ({ failed, withinMs }) => {
    const { cluster, hosts, callAll } = await startUsedHosts(12)
    for (const host of hosts.slice(0, failed)) host.pause()
    await cluster.runFor(withinMs)
    const startMs = cluster.nowMs
    await callAll()
    expect(cluster.nowMs - startMs).toBeLessThan(50)
  },
)

it('a host keeps its calls although its monitors cannot reach it', async () => {
  const { cluster, hosts, caller, callAll } = await startUsedHosts(12)
  const host = hosts[0]!
  let sentBytes = 0
  host.partition('hosts')
  await cluster.runFor(1_000)
  cluster.network.onSend = (from, to, payload) => {
    if (from === caller.endpoint && to === host.endpoint && payload.kind === 'host') sentBytes += payload.frame.length
  }
  await callAll()
  expect(sentBytes).toBeGreaterThan(100)
})

it('a caller gets around a host that only it cannot reach', async () => {
  const { cluster, hosts, callAll } = await startUsedHosts(12)
  hosts[0]!.partition('callers')
  const startMs = cluster.nowMs
  await callAll()
  expect(cluster.nowMs - startMs).toBeLessThan(1_200)
})
