import { describe, expect, it } from 'vitest'
import { type Descriptor, isJoint } from '../../../src/common/base/descriptor.js'
import { type LogIndex, META_RANGE, type RangeId } from '../../../src/common/base/ids.js'
import type { Route } from '../../../src/common/protocol/routes.js'
import { DESCRIPTOR_SPAN, decodeDescriptor } from '../../../src/store/kv/meta.js'
import type { Raft } from '../../../src/store/raft/raft.js'
import type { Entry } from '../../../src/store/raft/types.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { append, Followers, heartbeat, vote } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, k, put, putWrite, scan, split, write } from './requests.js'

async function startLeader(seed = 1) {
  const harness = await StoreHarness.open({ nodes: 3, seed })
  new Followers(harness)
  await harness.waitForLeadership(1)
  await harness.waitForLeadership(DATA)
  await harness.runFor(1_000)
  return { harness, client: new Client() }
}

async function splitAt(harness: StoreHarness, client: Client, at: string, generation = 1): Promise<RangeId> {
  const request = split(at, { generation })
  await harness.submitAndWait(client, request)
  const reply = client.reply(request)
  if (reply?.kind !== 'split') throw new Error(`the split was answered by ${client.outcome(request)}`)
  return reply.child
}

/** The descriptors stored in the meta range. */
async function descriptorsOf(cluster: SimCluster): Promise<Descriptor[]> {
  const client = new Client()
  const stored = { ...scan('', null, { range: META_RANGE }), start: DESCRIPTOR_SPAN.start, end: DESCRIPTOR_SPAN.end }
  cluster.node(cluster.leaderOf(META_RANGE)!).store!.submit([stored], client)
  await cluster.runWhile(() => client.reply(stored) === undefined, 1_000)
  const reply = client.reply(stored)
  return reply?.kind === 'page' ? reply.rows.map(({ value }) => decodeDescriptor(value)) : []
}

/** Committed entries, from disk and from memory. */
function committedOf(raft: Raft): Entry[] {
  const entries: Entry[] = []
  while (entries.length < raft.commit) {
    entries.push(...raft.committedEntries({ from: (entries.length + 1) as LogIndex, bytesMax: 1e6 }))
  }
  return entries
}

describe('a split', () => {
  it("makes the child campaign immediately on the parent's leader, without pre-vote and despite leader stickiness", async () => {
    const { harness, client } = await startLeader()
    const before = harness.sent.length
    const child = await splitAt(harness, client, 'm')
    await harness.runWhile(() => harness.store.replica(child)?.isLeader !== true)
    const sent = harness.sent.slice(before).filter(({ message }) => 'range' in message && message.range === child)
    expect(sent.some(({ message }) => message.type === 'preVote')).toBe(false)
    expect(sent[0]?.message).toMatchObject({ type: 'vote', term: 1, transfer: true })
  })

  it("makes the other child replicas vote only for the parent's leader for one election timeout", async () => {
    // The entries come from the log of a real leader.
    const { harness: leader, client } = await startLeader()
    await splitAt(leader, client, 'm')
    const { raft } = leader.replica(DATA)
    const entries = committedOf(raft)
    const child = [...leader.store.replicas].map(({ range }) => range).at(-1)!
    const { term } = raft

    const follower = await StoreHarness.open({ nodes: 3, seed: 2 })
    follower.receive(2, append(2, term, entries, { commit: entries.length }))
    await follower.runWhile(() => follower.store.replica(child) === undefined)
    follower.receive(3, vote(3, 1, { range: child }))
    follower.receive(2, vote(2, 1, { range: child, transfer: true }))
    await follower.runFor(5)
    expect(follower.messagesTo(3, 'voteReply')).toMatchObject([{ range: child, granted: false }])
    expect(follower.messagesTo(2, 'voteReply')).toMatchObject([{ range: child, granted: true }])
  })

  it('during a membership change is rejected as retryable, when requested and when applied, and succeeds afterwards', async () => {
    const { harness, client } = await startLeader(4)
    const replica = harness.replica(DATA)
    const leaving = replica.descriptor.replicas.map((each) =>
      each.replica === 3 ? { ...each, role: 'outgoing' as const } : each,
    )
    // The first split must wait for a range id, so the membership change is written to the log before it.
    const [overtaken, late] = [split('m'), split('n')]
    harness.submit(client, overtaken)
    await harness.runFor(0.05)
    expect(client.reply(overtaken)).toBeUndefined()
    expect(replica.proposeReplicas({ replicas: leaving, nextReplica: replica.descriptor.nextReplica })).toBe(true)
    expect(isJoint(replica.descriptor)).toBe(false)
    await harness.submitAndWait(client, late)
    expect(client.outcome(late)).toBe('UNAVAILABLE')
    await harness.runWhile(() => client.reply(overtaken) === undefined)
    expect(client.outcome(overtaken)).toBe('UNAVAILABLE')
    await harness.runWhile(() => replica.descriptor.replicas.length > 2)
    await splitAt(harness, client, 'm')
  })

  it("keeps the child's term, vote and log when it is replayed after a crash", async () => {
    const { harness, client } = await startLeader(3)
    const child = await splitAt(harness, client, 'm')
    await harness.waitForLeadership(child)
    const request = write([putWrite('q', '1')], { range: child, generation: 2 })
    await harness.submitAndWait(client, request)
    const { raft } = harness.replica(child)
    const before = { term: raft.term, lastIndex: raft.lastIndex, lastTimestamp: raft.lastTimestamp }
    await harness.runFor(5)
    harness.crash()
    await harness.start()
    await harness.runWhile(() => harness.store.replica(child) === undefined)
    const { raft: after } = harness.replica(child)
    expect({ term: after.term, lastIndex: after.lastIndex, lastTimestamp: after.lastTimestamp }).toEqual(before)
    // It has voted for itself in that term.
    harness.receive(3, vote(3, before.term, { range: child, lastIndex: raft.lastIndex, lastTerm: raft.term }))
    await harness.runFor(1)
    expect(harness.messagesTo(3, 'voteReply').filter((reply) => 'granted' in reply && reply.granted)).toEqual([])
    await harness.waitForLeadership(child)
    const read = get(['q'], { range: child, generation: 2 })
    await harness.submitAndWait(client, read)
    expect(client.values(read)).toEqual(['1'])
  })

  it('delays the votes of a replayed child, which may have confirmed a lease', async () => {
    const { harness: leader, client } = await startLeader()
    await splitAt(leader, client, 'm')
    const { raft } = leader.replica(DATA)
    const entries = committedOf(raft)
    const child = [...leader.store.replicas].map(({ range }) => range).at(-1)!

    const harness = await StoreHarness.open({ nodes: 3, seed: 2 })
    harness.receive(2, append(2, raft.term, entries, { commit: entries.length }))
    await harness.runWhile(() => harness.store.replica(child) === undefined)
    harness.receive(3, heartbeat(3, 1, child))
    await harness.runFor(20)
    harness.crash()
    await harness.start()
    // The parent gets a heartbeat before it applies the split again.
    harness.receive(2, heartbeat(2, raft.term))
    await harness.runWhile(() => harness.store.replica(child) === undefined)
    const before = harness.sent.length
    const replies = () => harness.sent.slice(before).filter(({ message }) => message.type === 'voteReply')
    harness.receive(2, vote(2, 2, { range: child }))
    await harness.runFor(400)
    expect(replies()).toEqual([])
    await harness.runFor(200)
    harness.receive(2, vote(2, 9, { range: child }))
    await harness.runFor(20)
    expect(replies()).toMatchObject([{ message: { granted: true } }])
  })

  it('checkpoints the child in the same batch as the parent', async () => {
    const { harness, client } = await startLeader()
    const child = await splitAt(harness, client, 'm')
    await harness.waitForLeadership(child)
    await harness.stop()
    const last = harness.batches.findLast(({ items }) =>
      items.some((item) => item.kind === 'checkpoint' && item.range === DATA),
    )!
    const ranges = last.items.flatMap((item) => (item.kind === 'checkpoint' ? [item.range] : []))
    expect(ranges).toContain(child)
    await harness.start()
    expect(harness.replica(child).descriptor.span).toEqual({ start: k('m'), end: null })
  })

  it('makes requests with the old generation fail with RANGE_MOVED and the routes of both ranges', async () => {
    const { harness, client } = await startLeader()
    const child = await splitAt(harness, client, 'm')
    await harness.waitForLeadership(child)
    const both = write([putWrite('a', '1'), putWrite('q', '1')])
    const requests = [both, get(['a', 'q']), put('a', '1'), scan('a', 'z')]
    await harness.submitAndWait(client, ...requests)
    expect(requests.map((request) => client.outcome(request))).toEqual(requests.map(() => 'RANGE_MOVED'))
    for (const request of [both, requests[1]!]) {
      const reply = client.reply(request)
      const routes: readonly Route[] = reply?.kind === 'error' ? reply.error.routes : []
      expect(routes.map(({ descriptor, leader }) => [descriptor.range, descriptor.generation, leader])).toEqual([
        [DATA, 2, 1],
        [child, 2, 1],
      ])
    }
  })

  it('makes a write proposed after it fail with RANGE_MOVED when it is applied', async () => {
    const { harness, client } = await startLeader()
    const { raft } = harness.replica(DATA)
    const { lastIndex } = raft
    const request = split('m')
    const behind = put('q', '1')
    harness.submit(client, request)
    await harness.runWhile(() => raft.lastIndex === lastIndex)
    harness.submit(client, behind)
    await harness.runWhile(() => client.outcome(behind) === 'nothing')
    expect([client.outcome(request), client.outcome(behind)]).toEqual(['split', 'RANGE_MOVED'])
    expect(raft.lastIndex).toBe(lastIndex + 2)
  })

  it('keeps existing data, and confines scans to one range', async () => {
    const { harness, client } = await startLeader()
    await harness.submitAndWait(client, put('a', '1'), put('q', '1'))
    const child = await splitAt(harness, client, 'm')
    await harness.waitForLeadership(child)
    const left = scan('a', 'm', { generation: 2 })
    const right = scan('m', null, { range: child, generation: 2 })
    const across = scan('a', 'z', { generation: 2 })
    await harness.submitAndWait(client, left, right, across)
    const keys = [left, right].map((request) => {
      const reply = client.reply(request)
      return reply?.kind === 'page' ? reply.rows.map(({ key }) => key) : null
    })
    expect(keys).toEqual([[k('a')], [k('q')]])
    expect(client.outcome(across)).toBe('RANGE_MOVED')
  })

  it('publishes both descriptors to the meta range, and never reuses a range id', async () => {
    const cluster = new SimCluster({ seed: 'many splits' })
    await cluster.start()
    const db = cluster.client()
    const ids: number[] = []
    for (const at of ['b', 'd', 'f', 'h', 'j', 'l', 'n', 'p']) {
      ids.push((await cluster.run(() => db.cluster.split(at))).range)
      if (at === 'f') cluster.crash(cluster.leaderOf(1)!)
      if (at === 'j') for (const { id } of cluster.nodes) cluster.restart(id)
    }
    expect(new Set([1, DATA, ...ids]).size).toBe(10)
    await cluster.run(() => db.put('c', 'x'))
    await cluster.runFor(3_000)
    const ranges = await cluster.run(() => db.cluster.ranges())
    expect(ranges).toHaveLength(10)
    const published = await descriptorsOf(cluster)
    expect(published.map(({ range }) => range).sort((a, b) => a - b)).toEqual([1, DATA, ...ids].sort((a, b) => a - b))
    for (const [at, { span }] of published.entries()) expect(span.end).toBe(published[at + 1]?.span.start ?? null)
    for (const { store } of cluster.nodes) {
      const client = new Client()
      const request = { kind: 'routes', id: 1, timeoutMs: 1_000, from: k(''), limit: 100 } as const
      store!.submit([request], client)
      await cluster.runWhile(() => client.reply(request) === undefined, 1_000)
      const reply = client.reply(request)
      const spans = reply?.kind === 'routes' ? reply.routes.map(({ descriptor }) => descriptor.span) : []
      for (const [at, span] of spans.entries()) expect(span.end).toBe(spans[at + 1]?.start ?? null)
      expect(spans).toHaveLength(9)
    }
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})
