import { describe, expect, it } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { VERSION_TICKS_PER_MS, versionAt, versionMs } from '../../../src/common/base/version.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { Followers } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, origin, put, v } from './requests.js'

const HOUR_MS = 3_600_000
const EPOCH_MS = 1_800_000_000_000

/** Repeatedly writes while leaders change, and returns the versions in order. */
async function versionsOf(cluster: SimCluster, rounds: number): Promise<number[]> {
  const db = cluster.client()
  const versions: number[] = []
  for (let round = 0; round < rounds; round++) {
    const leader = cluster.leaderOf(DATA)!
    for (let at = 0; at < 3; at++) versions.push((await cluster.run(() => db.put('a', `${round}/${at}`))).version)
    cluster.crash(leader)
    versions.push((await cluster.run(() => db.put('a', `${round}/after`, { timeout: 20_000 }))).version)
    cluster.restart(leader)
    await cluster.runFor(1_500)
  }
  return versions
}

describe('versions', () => {
  it.each([
    { clocks: 'true', clockOffsetsMs: [0, 0, 0], behindMs: 0 },
    { clocks: 'with one an hour ahead', clockOffsetsMs: [HOUR_MS, 0, 0], behindMs: 0 },
    { clocks: 'with one an hour behind', clockOffsetsMs: [0, -HOUR_MS, 0], behindMs: HOUR_MS },
    // Of two different clocks the lower one counts: log time may be behind, but never ahead.
    { clocks: 'all different', clockOffsetsMs: [-HOUR_MS, 0, HOUR_MS], behindMs: HOUR_MS },
  ])(
    'increase strictly over changes of leader, clocks $clocks, and are never from the future',
    async ({ clockOffsetsMs, behindMs }) => {
      const cluster = new SimCluster({ seed: 'versions', clockOffsetsMs })
      await cluster.start()
      const versions = await versionsOf(cluster, 4)
      for (let at = 1; at < versions.length; at++) expect(versions[at]!).toBeGreaterThan(versions[at - 1]!)
      for (const version of versions) {
        expect(versionMs(v(version)) - EPOCH_MS).toBeLessThanOrEqual(cluster.nowMs + 1)
        expect(versionMs(v(version)) - EPOCH_MS).toBeGreaterThanOrEqual(-behindMs)
      }
      expect(cluster.violations).toEqual([])
    },
  )

  it('a node that starts an hour ahead assigns no version before it has heard a majority, and then none from the future', async () => {
    const harness = await StoreHarness.open({ nodes: 3, clockOffsetMs: HOUR_MS })
    const client = new Client()
    await harness.runFor(300)
    new Followers(harness)
    await harness.waitForLeadership(DATA)
    const request = put('a', '1')
    await harness.submitAndWait(client, request)
    expect(versionMs(client.version(request)) - EPOCH_MS).toBeLessThan(10_000)
    expect(versionMs(harness.store.hello().version) - EPOCH_MS).toBeLessThan(10_000)
  })

  it('are known when a majority of the nodes was heard, even if one of them has two replicas of a range', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    new Followers(harness)
    const replica = await harness.waitForLeadership(DATA)
    const { replicas, nextReplica } = replica.descriptor
    const both = [...replicas, { replica: nextReplica, node: replicas[2]!.node, role: 'learner' as const }]
    const next = (nextReplica + 1) as typeof nextReplica
    await harness.runWhile(() => !replica.proposeReplicas({ replicas: both, nextReplica: next }))
    await harness.runWhile(() => replica.descriptor.replicas.length < 4)
    await harness.stop()
    await harness.start()
    expect(harness.store.hello().version).toBe(0)
    harness.receive(2)
    await harness.runFor(5)
    expect(harness.store.hello().version).toBeGreaterThan(0)
  })

  it('a node without replicas that starts an hour ahead does not pass that on to clients', async () => {
    const harness = await StoreHarness.open({ nodes: 3, router: true, clockOffsetMs: HOUR_MS })
    expect(harness.store.hello().version).toBe(0)
    harness.receive(1)
    await harness.runFor(10)
    expect(harness.store.hello().version).toBe(0)
    harness.receive(2)
    await harness.runFor(10)
    expect(versionMs(harness.store.hello().version) - EPOCH_MS).toBeLessThan(1_000)
    expect(versionMs(harness.store.hello().version)).toBeGreaterThanOrEqual(EPOCH_MS)
  })

  it("continue when the node's clock jumps, at most a tenth faster", async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const before = put('a', '1')
    await harness.submitAndWait(client, before)
    for (const [jumpMs, atMost, atLeast] of [
      [HOUR_MS, 1_101, 999],
      [-HOUR_MS, 1_001, 899],
    ] as const) {
      harness.wallOffsetMs = jumpMs
      const [first, second] = [put('a', '2'), put('a', '3')]
      await harness.submitAndWait(client, first)
      await harness.runFor(1_000)
      await harness.submitAndWait(client, second)
      const ranMs = versionMs(client.version(second)) - versionMs(client.version(first))
      expect(client.version(first)).toBeGreaterThan(client.version(before))
      expect(ranMs).toBeLessThanOrEqual(atMost)
      expect(ranMs).toBeGreaterThanOrEqual(atLeast)
    }
  })

  it('are higher than what the client has seen', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const seen = v(harness.store.now + 1_000 * VERSION_TICKS_PER_MS)
    const [first, second] = [put('a', '1', { seen }), put('a', '2')]
    await harness.submitAndWait(client, first)
    await harness.submitAndWait(client, second)
    expect(client.version(first)).toBeGreaterThan(seen)
    expect(client.version(second)).toBeGreaterThan(client.version(first))
  })

  it('are higher than the last one of the log after a restart with a clock that went back', async () => {
    const harness = await StoreHarness.open({ clockOffsetMs: HOUR_MS })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const first = put('a', '1')
    await harness.submitAndWait(client, first)
    harness.crash()
    await harness.start()
    harness.wallOffsetMs = -HOUR_MS
    await harness.waitForLeadership(DATA)
    const second = put('a', '2')
    await harness.submitAndWait(client, second)
    expect(client.version(second)).toBeGreaterThan(client.version(first))
  })
})

describe('the limit for versions from clients', () => {
  it('rejects versions more than two seconds ahead as CLOCK_SKEW, in reads, writes and origins', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const early = get(['a'], { seen: versionAt(versionMs(harness.store.now) + HOUR_MS) })
    await harness.submitAndWait(client, early)
    // Of the first clocks heard, most may be wrong.
    expect(client.outcome(early)).toBe('UNAVAILABLE')
    await harness.runFor(10_000)
    const inMs = (ms: number) => versionAt(versionMs(harness.store.now) + limits.versionAheadMsMax + ms)
    const far = inMs(1_000)
    const rejected = [
      get(['a'], { seen: far }),
      { ...get(['a'], { seen: far }), weak: { kind: 'follower' as const } },
      put('a', '1', { seen: far }),
      put('a', '1', { origin: origin('writer', 1, { firstSent: far }) }),
    ]
    const taken = [get(['a'], { seen: inMs(-1_000) }), put('a', '1', { seen: inMs(-1_000) })]
    await harness.submitAndWait(client, ...rejected, ...taken)
    expect(rejected.map((request) => client.outcome(request))).toEqual(rejected.map(() => 'CLOCK_SKEW'))
    expect(taken.map((request) => client.outcome(request))).toEqual(['rows', 'written'])
  })

  it('is unknown to a leader that no longer trusts the clocks: the client must try again', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    const followers = new Followers(harness)
    await harness.waitForLeadership(DATA)
    followers.ignoredTypes.add('heartbeat')
    followers.ignoredTypes.add('append')
    harness.wallOffsetMs = 60_000
    const client = new Client()
    const read = get(['a'], { seen: versionAt(EPOCH_MS + Math.floor(harness.scheduler.nowMs) + 60_000) })
    await harness.submitAndWait(client, read)
    expect(client.outcome(read)).toBe('UNAVAILABLE')
  })

  it('follows the upper median: a leader whose clock is behind does not refuse the versions of others', async () => {
    const harness = await StoreHarness.open({ nodes: 3, clockOffsetMs: -HOUR_MS })
    new Followers(harness)
    await harness.waitForLeadership(DATA)
    const client = new Client()
    const read = get(['a'], { seen: versionAt(EPOCH_MS + Math.floor(harness.scheduler.nowMs)) })
    await harness.submitAndWait(client, read)
    expect(client.outcome(read)).toBe('rows')
  })
})
