import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { Followers, heartbeat } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, put } from './requests.js'

const RANGES = [DATA, 3, 4] as RangeId[]
const splitAt = ['g', 'p']
const keys = ['a', 'h', 'q']

async function single() {
  const harness = await StoreHarness.open({ splitAt })
  for (const range of [META_RANGE, ...RANGES]) await harness.waitForLeadership(range)
  await harness.runFor(1_000)
  return { harness, client: new Client() }
}

async function startLeader(own: Partial<LimitValues> = {}) {
  const harness = await StoreHarness.open({ nodes: 3, splitAt, limits: own })
  const followers = new Followers(harness)
  for (const range of [META_RANGE, ...RANGES]) await harness.waitForLeadership(range)
  await harness.runFor(1_000)
  return { harness, followers, client: new Client() }
}

const putAll = (round: string) => RANGES.map((range, at) => put(`${keys[at]} ${round}`, round, { range }))

describe('a loop iteration', () => {
  it('writes one WAL batch for all ranges', async () => {
    const { harness, client } = await single()
    const before = harness.batches.length
    await harness.submitAndWait(client, ...putAll('1'))
    const entries = harness.batches[before]!.items.filter((item) => item.kind === 'entries')
    expect(entries.map((item) => item.range)).toEqual(RANGES)
    expect(
      harness.batches.slice(before + 1).flatMap(({ items }) => items.filter(({ kind }) => kind === 'entries')),
    ).toEqual([])
  })

  it('puts everything that arrives during a sync into the next batch', async () => {
    const { harness, client } = await single()
    harness.walGate.close()
    const before = harness.batches.length
    const requests = [0, 1, 2, 3, 4].flatMap((round) => putAll(`${round}`))
    for (let at = 0; at < requests.length; at += 3) {
      harness.submit(client, ...requests.slice(at, at + 3))
      await harness.runFor(2)
    }
    expect(harness.batches.length).toBe(before + 1)
    expect(requests.map((request) => client.outcome(request))).not.toContain('written')
    harness.walGate.open()
    await harness.runWhile(() => requests.some((request) => client.outcome(request) !== 'written'))
    expect(
      harness.batches.slice(before).filter(({ items }) => items.some(({ kind }) => kind === 'entries')),
    ).toHaveLength(2)
  })

  it('puts all commands of a range into one entry, and all replies to a client into one message', async () => {
    const { harness, client } = await single()
    const requests = Array.from({ length: 50 }, (_, at) => put(`a ${at}`, 'x'))
    const before = { index: harness.replica(DATA).applied, messages: client.messages.length }
    await harness.submitAndWait(client, ...requests)
    expect(harness.replica(DATA).applied).toBe(before.index + 1)
    expect(client.messages.slice(before.messages)).toEqual([50])
  })

  it('sends a peer one frame with the messages of all ranges, before the entries are on its own disk', async () => {
    const { harness, client } = await startLeader()
    harness.walGate.close()
    const before = harness.sent.length
    harness.submit(client, ...putAll('1'))
    await harness.runFor(0)
    const appendsTo = (node: number) =>
      harness.sent.slice(before).filter(({ message, to }) => message.type === 'append' && to === node)
    const first = appendsTo(2)
    expect(new Set(first.map(({ iteration }) => iteration)).size).toBe(1)
    expect(first.map(({ message }) => 'range' in message && message.range)).toEqual(RANGES)
    const others = appendsTo(3)
    // Two followers are a majority, so the node's own sync may finish later.
    await harness.runFor(15)
    expect(new Set(others.map(({ iteration }) => iteration)).size).toBe(1)
    expect(others.map(({ message }) => 'range' in message && message.range)).toEqual(RANGES)
    expect(harness.walGate.held).toBe(1)
    expect(client.messages).toEqual([3])
  })

  it('sends a peer the heartbeats of all ranges in one frame, whenever each leader was elected', async () => {
    const { harness } = await startLeader()
    const before = harness.sent.length
    await harness.runFor(limits.tickMs * limits.heartbeatTicks * 3)
    const heartbeats = harness.sent.slice(before).filter(({ message }) => message.type === 'heartbeat')
    const frames = new Map<string, number>()
    for (const { iteration, to } of heartbeats)
      frames.set(`${iteration}/${to}`, (frames.get(`${iteration}/${to}`) ?? 0) + 1)
    expect([...frames.values()]).toEqual(new Array(6).fill(RANGES.length + 1))
  })

  it("is not needed for a leader's own sync if the followers have committed the entry", async () => {
    const { harness, client } = await startLeader()
    const before = harness.iterations
    for (let at = 0; at < 50; at++) {
      await harness.submitAndWait(client, put('a', `${at}`))
      await harness.runFor(1)
    }
    expect((harness.iterations - before) / 50).toBeLessThan(2.7)
  })

  it('is not needed for ticks without timeouts: an idle node has one per heartbeat, and some for periodic tasks', async () => {
    const { harness } = await single()
    const before = harness.iterations
    await harness.runFor(10_000)
    const heartbeats = 10_000 / (limits.tickMs * limits.heartbeatTicks)
    expect(harness.iterations - before).toBeGreaterThanOrEqual(heartbeats)
    expect(harness.iterations - before).toBeLessThan(heartbeats * 1.4)
  })

  it("gives a follower a full election timeout after its leader's last message, however long it was idle", async () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const harness = await StoreHarness.open({ nodes: 3, seed })
      const preVotes = () =>
        harness.messagesTo(2, 'preVote').filter((message) => 'range' in message && message.range === DATA)
      harness.receive(2, heartbeat(2, 1))
      await harness.runFor(limits.tickMs * (limits.electionTicksMin - 2))
      harness.receive(2, heartbeat(2, 1))
      await harness.runFor(limits.tickMs * (limits.electionTicksMin - 1))
      expect(preVotes()).toEqual([])
      await harness.runFor(limits.tickMs * (limits.electionTicksMax - limits.electionTicksMin + 1))
      expect(preVotes()).not.toEqual([])
    }
  })

  it('defers messages that result from applying entries, so that a peer gets only one frame', async () => {
    const { harness, client } = await startLeader()
    for (let request = 1; request <= 20; request++) {
      harness.receive(2, { type: 'allocate', request, count: 4 })
      await harness.runFor(0)
      // The answers of the followers, which commit the entry, arrive in the same loop iteration as these requests.
      harness.scheduler.schedule(0.1, () => harness.submit(client, ...putAll(`${request}`)))
      await harness.runFor(20)
    }
    const firsts = harness.messagesTo(2, 'allocated').map((message) => message.type === 'allocated' && message.first)
    expect(new Set(firsts).size).toBe(20)
    expect(firsts).not.toContain(null)
    expect(harness.failures).toEqual([])
  })

  it('ignores messages for a range from a node that does not have the named replica', async () => {
    const { harness } = await startLeader()
    const { term } = harness.replica(DATA).raft
    harness.receive(3, heartbeat(2, term + 5))
    await harness.runFor(5)
    expect(harness.replica(DATA).raft).toMatchObject({ role: 'leader', term })
    harness.receive(2, heartbeat(2, term + 5))
    await harness.runFor(5)
    expect(harness.replica(DATA).raft).toMatchObject({ role: 'follower', term: term + 5 })
  })
})

describe('a leader that is deposed', () => {
  it('answers NOT_LEADER to commands not proposed and OUTCOME_UNKNOWN to the others, with the new leader', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('append')
    const { term } = harness.replica(DATA).raft
    const inFlight = put('a', '1')
    harness.submit(client, inFlight)
    await harness.runFor(5)
    expect(client.outcome(inFlight)).toBe('nothing')
    const waiting = put('b', '1')
    harness.submit(client, waiting)
    harness.receive(2, heartbeat(2, term + 1))
    await harness.runFor(5)
    const routes = [{ leader: 2 }]
    expect(client.reply(inFlight)).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN', routes } })
    expect(client.reply(waiting)).toMatchObject({ error: { code: 'NOT_LEADER', routes } })
  })

  it('steps down without a majority, and answers everything that waited', async () => {
    const { harness, followers, client } = await startLeader()
    for (const type of ['append', 'heartbeat', 'preVote'] as const) followers.ignoredTypes.add(type)
    const requests = [put('a', '1'), put('b', '1')]
    harness.submit(client, ...requests)
    await harness.runWhile(() => harness.replica(DATA).isLeader, limits.tickMs * limits.electionTicksMax)
    await harness.runFor(1)
    expect(requests.map((request) => client.outcome(request))).toEqual(['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN'])
  })

  it("rejects proposals over the range's limit as OVERLOADED, and accepts them again once the queue drains", async () => {
    // Otherwise admission would hold the writes back before they reach the range.
    const { harness, followers, client } = await startLeader({ nodeWriteBytesTarget: 2 * limits.rangeProposalBytesMax })
    followers.ignoredTypes.add('append')
    const big = 'x'.repeat(1_000_000)
    const requests = Array.from({ length: 20 }, (_, at) => put(`a ${at}`, big))
    harness.submit(client, ...requests)
    await harness.runFor(5)
    const rejected = requests.filter((request) => client.outcome(request) === 'OVERLOADED')
    expect(rejected).toHaveLength(20 - Math.floor(limits.rangeProposalBytesMax / 1_000_068))
    expect(client.reply(rejected[0]!)).toMatchObject({ error: { retryAfterMs: 20 } })
    followers.ignoredTypes.delete('append')
    const accepted = requests.filter((request) => !rejected.includes(request))
    await harness.runWhile(() => accepted.some((request) => client.outcome(request) !== 'written'))
    const later = put('a', 'x')
    await harness.submitAndWait(client, later)
    expect(client.outcome(later)).toBe('written')
  })
})
