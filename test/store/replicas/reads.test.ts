import { describe, expect, it } from 'vitest'
import type { LogIndex } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { type PendingRead, ReadIndexQueue } from '../../../src/store/replicas/replica/read-index-queue.js'
import { Followers, heartbeat } from './followers.js'
import { StoreHarness } from './harness.js'
import { bytes, Client, DATA, get, k, put, putWrite, scan, split, v, write } from './requests.js'

async function startLeader() {
  const harness = await StoreHarness.open({ nodes: 3 })
  const followers = new Followers(harness)
  await harness.waitForLeadership(1)
  await harness.waitForLeadership(DATA)
  const client = new Client()
  await harness.submitAndWait(client, put('a', 'before'), put('q', 'before'))
  return { harness, followers, client }
}

const noLease = () => null

function pending(bytes = 100): PendingRead {
  return { request: get(['a']), sink: new Client(), bytes, expiresAt: 0 }
}

describe('a read', () => {
  it("is not served before an entry of the leader's term is applied", async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    const followers = new Followers(harness)
    followers.ignoredTypes.add('append')
    const client = new Client()
    await harness.runWhile(() => !harness.replica(DATA).isLeader)
    const read = get(['a'])
    harness.submit(client, read)
    await harness.runFor(100)
    expect(harness.replica(DATA).isLeader).toBe(true)
    expect(client.outcome(read)).toBe('nothing')
    followers.ignoredTypes.delete('append')
    await harness.runWhile(() => client.outcome(read) === 'nothing')
    expect(harness.replica(DATA).appliedTerm).toBe(harness.replica(DATA).raft.term)
    expect(client.values(read)).toEqual([null])
  })

  it('that came after a round was sent waits for the next one', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('heartbeat')
    const early = get(['a'])
    const before = harness.messagesTo(2, 'heartbeat').length
    harness.submit(client, early)
    await harness.runFor(1)
    const [round] = harness.messagesTo(2, 'heartbeat').slice(before)
    if (round?.type !== 'heartbeat') throw new Error('no round began')
    const late = get(['a'])
    harness.submit(client, late)
    await harness.runFor(1)
    // The answer to the first round proves nothing about the time after it was sent.
    const { range, from, to, term } = round
    const { lastIndex } = harness.replica(DATA).raft
    const answer = { range, from: to, to: from, term, lastIndex, needsSnapshot: false }
    harness.receive(2, {
      type: 'heartbeatReply',
      incarnation: heartbeat(2, 1).incarnation,
      ...answer,
      round: round.round,
    })
    await harness.runFor(1)
    expect([client.outcome(early), client.outcome(late)]).toEqual(['rows', 'nothing'])
    harness.receive(2, {
      type: 'heartbeatReply',
      incarnation: heartbeat(2, 1).incarnation,
      ...answer,
      round: round.round + 1,
    })
    await harness.runFor(1)
    expect(client.outcome(late)).toBe('rows')
  })

  it('that scans unsynced writes is answered as soon as the WAL is synced', async () => {
    const { harness, client } = await startLeader()
    await harness.runFor(1_000)
    harness.walGate.close()
    await harness.submitAndWait(client, put('b', '1'))
    const read = scan('b', 'c')
    harness.submit(client, read)
    await harness.runFor(20)
    expect(client.outcome(read)).toBe('nothing')
    harness.walGate.open()
    await harness.runFor(2)
    expect(client.outcome(read)).toBe('page')
  })

  it('shares one ReadIndex round with all reads of its loop iteration', async () => {
    const { harness, client } = await startLeader()
    const before = harness.messagesTo(2, 'heartbeat').length
    const reads = Array.from({ length: 100 }, () => get(['a']))
    await harness.submitAndWait(client, ...reads)
    expect(harness.messagesTo(2, 'heartbeat').length - before).toBe(1)
    expect(client.values(reads[99]!)).toEqual(['before'])
  })

  it('waits until earlier commits are applied, even if that needs the disk', async () => {
    const harness = await StoreHarness.open({ limits: { latestCacheBytes: 600 } })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    await harness.submitAndWait(
      client,
      ...['cold', 'a', 'b', 'c', 'd'].map((key) => put(key, 'x'.repeat(60))),
      put('a', '1'),
    )
    await harness.runFor(100)
    harness.stateGate.close()
    const ifCold = { kind: 'value', key: k('cold'), codec: 'utf8', value: bytes('x'.repeat(60)) } as const
    const second = write([putWrite('a', '2')], { conditions: [ifCold] })
    harness.submit(client, second)
    await harness.runFor(20)
    const { raft, applied } = harness.replica(DATA)
    expect(raft.commit).toBe(applied + 1)
    const read = get(['a'])
    harness.submit(client, read)
    await harness.runFor(20)
    expect(client.outcome(read)).toBe('nothing')
    harness.stateGate.open()
    await harness.runWhile(() => client.outcome(read) === 'nothing')
    expect(client.outcome(second)).toBe('written')
    expect(client.values(read)).toEqual(['2'])
  })

  it('is rejected after a split: keys and generation are checked again', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('heartbeat')
    const reads = [get(['a']), get(['q']), scan('a', 'z')]
    const splitRequest = split('m')
    harness.submit(client, splitRequest, ...reads)
    await harness.runWhile(() => client.outcome(splitRequest) === 'nothing')
    followers.ignoredTypes.delete('heartbeat')
    harness.submit(client, get(['a']))
    await harness.runWhile(() => reads.some((read) => client.outcome(read) === 'nothing'))
    for (const read of reads) {
      const reply = client.reply(read)
      expect(reply).toMatchObject({ error: { code: 'RANGE_MOVED' } })
    }
    const moved = client.reply(reads[1]!)
    expect(moved?.kind === 'error' && moved.error.routes.map(({ descriptor }) => descriptor.span.start)).toHaveLength(1)
  })

  it('that was not confirmed is rejected by a deposed leader', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('heartbeat')
    const { term } = harness.replica(DATA).raft
    const read = get(['a'])
    harness.submit(client, read)
    await harness.runFor(5)
    harness.receive(2, heartbeat(2, term + 1))
    await harness.runFor(1)
    expect(client.reply(read)).toMatchObject({ error: { code: 'NOT_LEADER', routes: [{ leader: 2 }] } })
  })

  it('is rejected if it arrives in the same loop iteration as a message of a new leader', async () => {
    const { harness, client } = await startLeader()
    const read = get(['a'])
    harness.submit(client, read)
    harness.receive(2, heartbeat(2, harness.replica(DATA).raft.term + 1))
    await harness.runFor(1)
    expect(client.outcome(read)).toBe('NOT_LEADER')
  })

  it('whose deadline passed is rejected as DEADLINE_EXCEEDED', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('heartbeat')
    const read = get(['a'], { timeoutMs: 50 })
    harness.submit(client, read)
    await harness.runFor(60)
    followers.ignoredTypes.delete('heartbeat')
    await harness.runWhile(() => client.outcome(read) === 'nothing')
    expect(client.outcome(read)).toBe('DEADLINE_EXCEEDED')
  })

  it('at a version that the range has not reached is rejected', async () => {
    const { harness, client } = await startLeader()
    const ahead = scan('a', 'z', { at: v(harness.replica(DATA).clock + 1) })
    const present = scan('a', 'z', { at: harness.replica(DATA).clock })
    await harness.submitAndWait(client, ahead, present)
    expect([client.outcome(ahead), client.outcome(present)]).toEqual(['INVALID_ARGUMENT', 'page'])
  })
})

describe('the reads of a range', () => {
  it('count towards the byte limit until they are served or rejected', () => {
    const reads = new ReadIndexQueue(limits)
    const full = pending(limits.rangeReadBytesMax)
    const refill = () => {
      expect(reads.enqueue(full)).toBe(true)
      expect(reads.enqueue(pending())).toBe(false)
    }
    refill()
    expect(reads.begin(() => false, noLease)).toEqual([full])
    refill()
    reads.begin(() => true, noLease)
    expect(reads.enqueue(pending())).toBe(false)
    reads.confirm(2, 5 as LogIndex)
    expect(reads.takeServable(4 as LogIndex)).toEqual([])
    expect(reads.enqueue(pending())).toBe(false)
    expect(reads.takeServable(5 as LogIndex)).toEqual([full])
    refill()
    reads.begin(() => true, noLease)
    expect(reads.fail(3)).toEqual([full])
    refill()
    expect(reads.takeAll()).toEqual([full])
    refill()
  })

  it('with leaderLease need no round while the lease is valid, and join one otherwise', () => {
    const reads = new ReadIndexQueue(limits)
    const [strong, leased] = [
      pending(),
      { ...pending(), request: { ...get(['a']), weak: { kind: 'leaderLease' } as const } },
    ]
    reads.enqueue(leased)
    expect(
      reads.begin(
        () => false,
        () => 4 as LogIndex,
      ),
    ).toEqual([])
    expect(reads.takeServable(3 as LogIndex)).toEqual([])
    expect(reads.takeServable(4 as LogIndex)).toEqual([leased])
    reads.enqueue(strong)
    reads.enqueue(leased)
    expect(reads.begin(() => false, noLease)).toEqual([strong, leased])
    reads.enqueue(strong)
    reads.enqueue(leased)
    expect(
      reads.begin(
        () => false,
        () => 4 as LogIndex,
      ),
    ).toEqual([strong])
  })

  it('are rejected as OVERLOADED above the limit', async () => {
    const { harness, followers, client } = await startLeader()
    followers.ignoredTypes.add('heartbeat')
    const keys = Array.from({ length: 1_000 }, (_, at) => `${at}`.padEnd(4_000, '-'))
    const reads = [1, 2, 3, 4, 5].map(() => get(keys))
    harness.submit(client, ...reads)
    await harness.runFor(1)
    expect(reads.map((read) => client.outcome(read))).toEqual([
      'nothing',
      'nothing',
      'nothing',
      'nothing',
      'OVERLOADED',
    ])
    expect(client.reply(reads[4]!)).toMatchObject({ error: { retryAfterMs: 20 } })
  })

  it('are served after their confirmation although leadership is lost, when their index is applied', () => {
    const reads = new ReadIndexQueue(limits)
    const [confirmed, open] = [pending(), pending()]
    reads.enqueue(confirmed)
    reads.begin(() => true, noLease)
    reads.enqueue(open)
    reads.begin(() => true, noLease)
    reads.confirm(1, 7 as LogIndex)
    expect(reads.fail(2)).toEqual([open])
    expect(reads.takeServable(6 as LogIndex)).toEqual([])
    expect(reads.takeServable(7 as LogIndex)).toEqual([confirmed])
    expect(reads.takeServable(8 as LogIndex)).toEqual([])
  })
})

describe('a read of many keys from disk', () => {
  it('has one version, and does not leave old values in the cache for later reads', async () => {
    const harness = await StoreHarness.open({ limits: { latestCacheBytes: 8_192 } })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const keys = Array.from({ length: 200 }, (_, at) => `key ${at}`)
    await harness.submitAndWait(client, ...keys.map((key) => put(key, 'old'.padEnd(60, '-'))))
    await harness.runFor(50)
    harness.stateGate.close()
    const many = get(keys)
    harness.submit(client, many)
    await harness.runFor(5)
    const overwrite = keys.map((key) => put(key, 'new'))
    harness.submit(client, ...overwrite)
    await harness.runFor(5)
    expect(client.outcome(overwrite[0]!)).toBe('written')
    harness.stateGate.open()
    await harness.runWhile(() => client.outcome(many) === 'nothing')
    expect(new Set(client.values(many))).toEqual(new Set(['old'.padEnd(60, '-')]))
    const after = get(keys)
    await harness.submitAndWait(client, after)
    expect(new Set(client.values(after))).toEqual(new Set(['new']))
  })
})
