import { describe, expect, it } from 'vitest'
import type { RangeId, SessionId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { VERSION_TICKS_PER_MS } from '../../../src/common/base/version.js'
import type { Request, WriteRequest } from '../../../src/common/protocol/requests.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, origin, put, split, v } from './requests.js'

/** Sends the request to the leader of the range. */
async function submitToLeader(
  cluster: SimCluster,
  client: Client,
  request: Request & { range: number },
): Promise<void> {
  const led = await cluster.runWhile(() => cluster.leaderOf(request.range) === null, 10_000)
  if (!led) throw new Error(`range ${request.range} has no leader`)
  cluster.node(cluster.leaderOf(request.range)!).store!.submit([request], client)
  await cluster.runWhile(() => client.reply(request) === undefined, 10_000)
}

const retryOf = (request: WriteRequest, options: Partial<WriteRequest> = {}): WriteRequest => ({
  ...request,
  id: request.id + 1_000_000 * (1 + Math.floor(request.id / 1_000_000)),
  ...options,
})

describe('a retry gets the original outcome and is not applied again', () => {
  it('after a new leader, a restart of all nodes, and a split that moved its key', async () => {
    const cluster = new SimCluster({ seed: 'repeat' })
    await cluster.start()
    const client = new Client()
    const first = put('q', 'first', { origin: origin('writer', 1) })
    await submitToLeader(cluster, client, first)
    await submitToLeader(cluster, client, put('q', 'second', { origin: origin('other', 1) }))

    cluster.crash(cluster.leaderOf(DATA)!)
    const second = retryOf(first)
    await submitToLeader(cluster, client, second)
    expect(client.reply(second)).toEqual({ ...client.reply(first), id: second.id })

    for (const { id } of cluster.nodes) cluster.crash(id)
    for (const { id } of cluster.nodes) cluster.restart(id)
    const third = retryOf(second)
    await submitToLeader(cluster, client, third)
    expect(client.reply(third)).toEqual({ ...client.reply(first), id: third.id })

    const splitRequest = split('m', { origin: origin('writer', 2) })
    await submitToLeader(cluster, client, splitRequest)
    const reply = client.reply(splitRequest)
    if (reply?.kind !== 'split') throw new Error(`the split was answered by ${client.outcome(splitRequest)}`)
    const fourth = retryOf(third, { range: reply.child, generation: splitRequest.generation })
    await submitToLeader(cluster, client, fourth)
    expect(client.reply(fourth)).toEqual({ ...client.reply(first), id: fourth.id })
    // The parent remembers the request too, although the key was moved to the child.
    const fifth = retryOf(fourth, { range: DATA })
    await submitToLeader(cluster, client, fifth)
    expect(client.reply(fifth)).toEqual({ ...client.reply(first), id: fifth.id })

    const read = get(['q'], { range: reply.child, generation: 2 })
    await submitToLeader(cluster, client, read)
    expect(client.values(read)).toEqual(['second'])
    expect(cluster.violations).toEqual([])
  })

  it('even while the first one is in flight', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const first = put('a', 'x', { origin: origin('writer', 1) })
    const second = retryOf(first)
    harness.walGate.close()
    harness.submit(client, first)
    await harness.runFor(5)
    harness.submit(client, second)
    await harness.runFor(5)
    harness.walGate.open()
    await harness.runWhile(() => client.outcome(second) === 'nothing')
    expect(client.reply(second)).toEqual({ ...client.reply(first), id: second.id })
  })

  it('with hundreds of requests in flight, out of order and repeated, during a crash, clock jumps and a split', async () => {
    const cluster = new SimCluster({ seed: 'hundreds' })
    await cluster.start()
    const client = new Client()
    const sent = new Map<number, WriteRequest[]>()
    let where = { child: null as number | null }
    const send = (sequence: number) => {
      const key = sequence % 2 === 0 ? `a-${sequence}` : `q-${sequence}`
      const inChild = where.child !== null && sequence % 2 === 1
      const at = { range: (inChild ? where.child : DATA) as RangeId, generation: where.child === null ? 1 : 2 }
      const request = put(key, `${sequence}`, { ...at, origin: origin('writer', sequence) })
      sent.set(sequence, [...(sent.get(sequence) ?? []), request])
      const leader = cluster.leaderOf(at.range)
      if (leader !== null) cluster.node(leader).store?.submit([request], client)
    }
    const isWritten = (sequence: number) =>
      sent.get(sequence)?.some((each) => client.outcome(each) === 'written') ?? false
    // 7 and 300 have no common divisor, so this contains every sequence once, and no two in their natural order.
    const order = Array.from({ length: 300 }, (_, at) => ((at * 7) % 300) + 1)
    for (const [at, sequence] of order.entries()) {
      send(sequence)
      if (at % 3 === 0) send(order[(at * 5) % (at + 1)]!)
      if (at === 90) cluster.node(cluster.leaderOf(DATA)!).jumpClock(3_600_000)
      if (at === 180) cluster.node(cluster.leaderOf(DATA)!).jumpClock(-7_200_000)
      if (at === 120 || at === 240) {
        const leader = cluster.leaderOf(DATA)!
        cluster.crash(leader)
        cluster.restart(leader)
        await cluster.runWhile(() => cluster.leaderOf(DATA) === null, 10_000)
      }
      if (at === 200) {
        const splitRequest = split('m', { origin: origin('cutter', 1) })
        await submitToLeader(cluster, client, splitRequest)
        const reply = client.reply(splitRequest)
        if (reply?.kind !== 'split') throw new Error(`the split was answered by ${client.outcome(splitRequest)}`)
        where = { child: reply.child }
        await cluster.runWhile(() => cluster.leaderOf(reply.child) === null, 10_000)
      }
      if (at % 40 === 39) await cluster.runFor(3)
    }
    while (!order.every(isWritten)) {
      for (const sequence of order) if (!isWritten(sequence)) send(sequence)
      await cluster.runFor(200)
    }
    // All of them again: every node must give the first answer.
    for (const sequence of order) send(sequence)
    await cluster.runFor(500)
    for (const sequence of order) {
      const written = sent.get(sequence)!.filter((each) => client.outcome(each) === 'written')
      expect(written.length).toBeGreaterThan(1)
      const versions = new Set(written.map((each) => client.version(each)))
      expect([...versions], `sequence ${sequence}`).toHaveLength(1)
      const inChild = sequence % 2 === 1
      const range = (inChild ? where.child : DATA) as RangeId
      const read = get([inChild ? `q-${sequence}` : `a-${sequence}`], { range, generation: 2 })
      await submitToLeader(cluster, client, read)
      const reply = client.reply(read)
      if (reply?.kind !== 'rows') throw new Error(`the get was answered by ${client.outcome(read)}`)
      expect(reply.rows[0]?.version).toBe([...versions][0])
    }
    expect(cluster.violations).toEqual([])
  })

  it("from the child of a split, using the parent's change log after a restart without replay", async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    await harness.waitForLeadership(1)
    const first = put('q', 'x', { origin: origin('writer', 1) })
    const splitRequest = split('m', { origin: origin('writer', 2) })
    await harness.submitAndWait(client, first)
    await harness.submitAndWait(client, splitRequest)
    const reply = client.reply(splitRequest)
    if (reply?.kind !== 'split') throw new Error(`the split was answered by ${client.outcome(splitRequest)}`)
    await harness.waitForLeadership(reply.child)
    await harness.submitAndWait(
      client,
      put('q', 'y', { origin: origin('writer', 3), range: reply.child, generation: 2 }),
    )
    const images = [DATA, reply.child].map((range) => harness.replica(range).machine.sessions.dump())
    await harness.stop()
    await harness.start()
    expect([DATA, reply.child].map((range) => harness.replica(range).machine.sessions.dump())).toEqual(images)
    await harness.waitForLeadership(reply.child)
    const second = retryOf(first, { range: reply.child })
    await harness.submitAndWait(client, second)
    expect(client.reply(second)).toEqual({ ...client.reply(first), id: second.id })
  })

  it('from a follower that has applied it', async () => {
    const cluster = new SimCluster({ seed: 'follower' })
    await cluster.start()
    const client = new Client()
    const first = put('a', 'x', { origin: origin('writer', 1) })
    await submitToLeader(cluster, client, first)
    await cluster.runFor(500)
    const follower = cluster.nodes.find(({ id }) => id !== cluster.leaderOf(DATA))!
    const [second, unknown] = [
      retryOf(first),
      put('a', 'y', { origin: origin('writer', 2, { firstSent: v(2 ** 52) }) }),
    ]
    follower.store!.submit([second, unknown], client)
    await cluster.runWhile(() => client.outcome(unknown) === 'nothing', 1_000)
    expect(client.reply(second)).toEqual({ ...client.reply(first), id: second.id })
    expect(client.outcome(unknown)).toBe('NOT_LEADER')
  })
})

describe('session expiry', () => {
  it("rejects requests below their session's lowest open sequence, and returns the current version", async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    await harness.submitAndWait(client, put('a', '1', { origin: origin('writer', 5, { lowestPending: 5 }) }))
    const late = put('a', 'late', { origin: origin('writer', 4) })
    await harness.submitAndWait(client, late)
    expect(client.outcome(late)).toBe('SESSION_EXPIRED')
    expect(client.version(late)).toBeGreaterThan(0)
    const read = get(['a'])
    await harness.submitAndWait(client, read)
    expect(client.values(read)).toEqual(['1'])
  })

  it('raises the threshold after ten minutes, and rejects requests first sent below it', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    const replica = await harness.waitForLeadership(DATA)
    const first = put('a', '1', { origin: origin('writer', 1) })
    await harness.submitAndWait(client, first)
    const firstSent = client.version(first)
    const slackMs = limits.sessionRetentionMs / 10
    await harness.runFor(limits.sessionRetentionMs)
    expect(replica.machine.sessions.threshold).toBe(0)
    await harness.runFor(slackMs + 15_000)
    const { threshold, size } = replica.machine.sessions
    expect(size).toBe(0)
    expect(threshold).toBeGreaterThan(client.version(first))
    expect(threshold).toBeLessThanOrEqual(harness.store.now - limits.sessionRetentionMs * VERSION_TICKS_PER_MS)

    const stale = put('a', 'stale', { origin: origin('writer', 2, { firstSent }) })
    await harness.submitAndWait(client, stale)
    expect(client.outcome(stale)).toBe('SESSION_EXPIRED')
    const anew = put('a', 'anew', { origin: origin('writer', 3, { firstSent: client.version(stale) }) })
    await harness.submitAndWait(client, anew)
    expect(client.outcome(anew)).toBe('written')
    expect(harness.failures).toEqual([])
  })

  it('keeps an outcome exactly at the threshold across a restart', async () => {
    for (const seed of [1, 2, 3]) {
      const harness = await StoreHarness.open({ seed })
      const client = new Client()
      const replica = await harness.waitForLeadership(DATA)
      const requests = [1, 2, 3, 4].map((sequence) => put('a', `${sequence}`, { origin: origin('writer', sequence) }))
      for (const request of requests) {
        await harness.submitAndWait(client, request)
        await harness.runFor(10)
      }
      const threshold: Version = client.version(requests[1]!)
      const replies: string[] = []
      replica.proposals.offer({
        make: (version) => ({ kind: 'expiryThreshold', version, threshold }),
        settle: (settled) => replies.push(settled.kind),
        bytes: 64,
        seen: v(0),
        expiresAt: Number.POSITIVE_INFINITY,
        endsEntry: false,
      })
      await harness.submitAndWait(client, get(['a']))
      await harness.runWhile(() => replies.length === 0)
      const image = replica.machine.sessions.dump()
      expect(image).toMatchObject([
        { session: 'writer'.padEnd(22, '-') as SessionId, outcomes: [{ sequence: 2 }, {}, {}] },
      ])
      await harness.stop()
      await harness.start()
      expect(harness.replica(DATA).machine.sessions.dump()).toEqual(image)
    }
  })
})
