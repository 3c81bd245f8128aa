import { describe, expect, it } from 'vitest'
import type { Term } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { Bench } from './bench.js'
import { Followers, heartbeat, vote } from './followers.js'
import { Client, DATA, put, transfer } from './requests.js'

const ELECTION_MS = limits.electionTicksMin * limits.tickMs

async function leading(own: Partial<LimitValues> = {}) {
  const bench = await Bench.open({ nodes: 3, limits: own })
  const followers = new Followers(bench)
  const replica = await bench.leads(DATA)
  await bench.runFor(1_000)
  return { bench, followers, replica, client: new Client() }
}

type Scene = Awaited<ReturnType<typeof leading>>

/** Whether node 2 was told to campaign. */
const isAsked = ({ bench }: Scene) => bench.messagesTo(2, 'timeoutNow').length > 0

/** Node 2 campaigns as requested, and wins. */
function takeLead({ bench, replica }: Scene, node = 2): void {
  const { lastIndex, term } = replica.raft
  const next = term + 1
  bench.receive(node, vote(node, next, { transfer: true, lastIndex, lastTerm: term as Term }))
  bench.receive(node, heartbeat(node, next))
}

describe('a requested leadership transfer', () => {
  it('is answered when the requested voter leads, and not before', async () => {
    const scene = await leading()
    const { bench, client } = scene
    const request = transfer(2)
    bench.submit(client, request)
    await bench.runWhile(() => !isAsked(scene))
    await bench.runFor(100)
    expect(client.said(request)).toBe('nothing')
    takeLead(scene)
    await bench.runWhile(() => client.said(request) === 'nothing')
    expect(client.said(request)).toBe('transferred')
    expect(scene.replica.leaderNode).toBe(2)
  })

  it('does nothing if that node leads already', async () => {
    const { bench, client, replica } = await leading()
    const request = transfer(1)
    await bench.ask(client, request)
    expect(client.said(request)).toBe('transferred')
    expect(replica.isLeader).toBe(true)
    expect(replica.raft.isTransferring).toBe(false)
  })

  it('is limited in the number of waiting callers', async () => {
    const { bench, client } = await leading({ transfersWaitingMax: 1 })
    const [first, second] = [transfer(2), transfer(2)]
    bench.submit(client, first, second)
    await bench.runWhile(() => client.said(second) === 'nothing')
    expect([client.said(first), client.said(second)]).toEqual(['nothing', 'OVERLOADED'])
  })

  it('is refused for a node without a voter, with the nodes that have one', async () => {
    const { bench, client, replica } = await leading()
    const request = transfer(7)
    await bench.ask(client, request)
    expect(client.reply(request)).toMatchObject({
      error: { code: 'INVALID_ARGUMENT', message: 'node 7 holds no voter of range 2; those are on nodes 1, 2, 3' },
    })
    expect(replica.raft.isTransferring).toBe(false)
  })

  it('is not started for a voter that does not answer, so that writes continue', async () => {
    const { bench, client, followers, replica } = await leading()
    followers.mute.add(2)
    await bench.runFor(ELECTION_MS)
    const request = transfer(2)
    await bench.ask(client, request)
    expect(client.reply(request)).toMatchObject({ error: { code: 'UNAVAILABLE' } })
    expect(replica.raft.isTransferring).toBe(false)
    const written = put('a', '1')
    await bench.ask(client, written)
    expect(client.said(written)).toBe('written')
  })

  it('is not started for a voter that is catching up', async () => {
    const { bench, client, replica } = await leading()
    replica.raft.unreachable(replica.raft.configuration.voters[1]!)
    const request = transfer(2)
    bench.submit(client, request)
    await bench.runWhile(() => client.said(request) === 'nothing', 10)
    expect(client.reply(request)).toMatchObject({
      error: { code: 'UNAVAILABLE', message: "node 2 can't lead range 2 now: it is still catching up" },
    })
  })

  it('ends after an election timeout without success; the old leader continues, and the caller is told', async () => {
    const { bench, client, replica } = await leading()
    const request = transfer(2)
    const written = put('a', '1')
    bench.submit(client, request, written)
    await bench.runFor(ELECTION_MS - 100)
    expect([client.said(request), client.said(written)]).toEqual(['nothing', 'nothing'])
    await bench.runFor(300)
    expect(client.reply(request)).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN' } })
    expect(client.said(written)).toBe('written')
    expect(replica.isLeader).toBe(true)
  })

  it.each([0, 1, 2, 3, 4])('gives the other one a whole election timeout, %i ticks into an interval', async (ticks) => {
    const { bench, client } = await leading()
    await bench.runFor(ticks * limits.tickMs)
    const request = transfer(2)
    bench.submit(client, request)
    await bench.runFor(ELECTION_MS - limits.tickMs)
    expect(client.said(request)).toBe('nothing')
    await bench.runWhile(() => client.said(request) === 'nothing')
    expect(client.said(request)).toBe('OUTCOME_UNKNOWN')
  })

  it("can't have two targets: the second one is refused as retryable, a repetition of the first waits with it", async () => {
    const scene = await leading()
    const { bench, client } = scene
    const [first, other, again] = [transfer(2), transfer(3), transfer(2)]
    bench.submit(client, first, other, again)
    await bench.runWhile(() => !isAsked(scene))
    takeLead(scene)
    await bench.runWhile(() => client.said(again) === 'nothing')
    expect([first, other, again].map((each) => client.said(each))).toEqual([
      'transferred',
      'UNAVAILABLE',
      'transferred',
    ])
  })

  it('is referred to the new leader if another node leads', async () => {
    const scene = await leading()
    const { bench, client } = scene
    const request = transfer(2)
    bench.submit(client, request)
    await bench.runWhile(() => !isAsked(scene))
    takeLead(scene, 3)
    await bench.runWhile(() => client.said(request) === 'nothing')
    expect(client.reply(request)).toMatchObject({ error: { code: 'NOT_LEADER', routes: [{ leader: 3 }] } })
    const late = transfer(2)
    await bench.ask(client, late)
    expect(client.reply(late)).toMatchObject({ error: { code: 'NOT_LEADER', routes: [{ leader: 3 }] } })
  })

  it("does not depend on the range's span, but needs a replica here", async () => {
    const scene = await leading()
    const { bench, client } = scene
    const [old, gone] = [transfer(2, { generation: 9 }), transfer(2, { range: 99 as typeof DATA })]
    bench.submit(client, old, gone)
    await bench.runWhile(() => !isAsked(scene))
    takeLead(scene)
    await bench.runWhile(() => client.said(old) === 'nothing')
    expect([client.said(old), client.said(gone)]).toEqual(['transferred', 'RANGE_MOVED'])
  })

  it('is answered if the node stops meanwhile', async () => {
    const { bench, client } = await leading()
    const request = transfer(2)
    bench.submit(client, request)
    await bench.runFor(50)
    expect(client.said(request)).toBe('nothing')
    await bench.stop()
    expect(client.said(request)).toBe('UNAVAILABLE')
  })
})
