import { describe, expect, it } from 'vitest'
import type { Term } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { Followers, heartbeat, vote } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, put, transfer } from './requests.js'

const ELECTION_MS = limits.electionTicksMin * limits.tickMs

async function startLeader(own: Partial<LimitValues> = {}) {
  const harness = await StoreHarness.open({ nodes: 3, limits: own })
  const followers = new Followers(harness)
  const replica = await harness.waitForLeadership(DATA)
  await harness.runFor(1_000)
  return { harness, followers, replica, client: new Client() }
}

type Fixture = Awaited<ReturnType<typeof startLeader>>

/** Whether node 2 was told to campaign. */
const wasToldToCampaign = ({ harness }: Fixture) => harness.messagesTo(2, 'timeoutNow').length > 0

/** Node 2 campaigns as requested, and wins. */
function winElection({ harness, replica }: Fixture, node = 2): void {
  const { lastIndex, term } = replica.raft
  const next = term + 1
  harness.receive(node, vote(node, next, { transfer: true, lastIndex, lastTerm: term as Term }))
  harness.receive(node, heartbeat(node, next))
}

describe('a requested leadership transfer', () => {
  it('is answered when the requested voter leads, and not before', async () => {
    const fixture = await startLeader()
    const { harness, client } = fixture
    const request = transfer(2)
    harness.submit(client, request)
    await harness.runWhile(() => !wasToldToCampaign(fixture))
    await harness.runFor(100)
    expect(client.outcome(request)).toBe('nothing')
    winElection(fixture)
    await harness.runWhile(() => client.outcome(request) === 'nothing')
    expect(client.outcome(request)).toBe('transferred')
    expect(fixture.replica.leaderNode).toBe(2)
  })

  it('does nothing if that node leads already', async () => {
    const { harness, client, replica } = await startLeader()
    const request = transfer(1)
    await harness.submitAndWait(client, request)
    expect(client.outcome(request)).toBe('transferred')
    expect(replica.isLeader).toBe(true)
    expect(replica.raft.isTransferring).toBe(false)
  })

  it('pins only a target that it has accepted', async () => {
    const { harness, client, followers } = await startLeader()
    followers.mute.add(2)
    await harness.runFor(ELECTION_MS)
    await harness.submitAndWait(client, transfer(2))
    harness.submit(client, transfer(3))
    await harness.runFor(100)
    expect([2, 3].map((node) => harness.messagesTo(node, 'pin').length)).toEqual([0, 1])
  })

  it('is limited in the number of waiting callers', async () => {
    const { harness, client } = await startLeader({ transfersWaitingMax: 1 })
    const [first, second] = [transfer(2), transfer(2)]
    harness.submit(client, first, second)
    await harness.runWhile(() => client.outcome(second) === 'nothing')
    expect([client.outcome(first), client.outcome(second)]).toEqual(['nothing', 'OVERLOADED'])
  })

  it('is rejected for a node without a voter, with the nodes that have one', async () => {
    const { harness, client, replica } = await startLeader()
    const request = transfer(7)
    await harness.submitAndWait(client, request)
    expect(client.reply(request)).toMatchObject({
      error: {
        code: 'FAILED_PRECONDITION',
        message: 'node 7 holds no voter of range 2; its voters are on nodes 1, 2, 3',
      },
    })
    expect(replica.raft.isTransferring).toBe(false)
  })

  it('is not started for a voter that does not answer, so that writes continue', async () => {
    const { harness, client, followers, replica } = await startLeader()
    followers.mute.add(2)
    await harness.runFor(ELECTION_MS)
    const request = transfer(2)
    await harness.submitAndWait(client, request)
    expect(client.reply(request)).toMatchObject({ error: { code: 'UNAVAILABLE' } })
    expect(replica.raft.isTransferring).toBe(false)
    const written = put('a', '1')
    await harness.submitAndWait(client, written)
    expect(client.outcome(written)).toBe('written')
  })

  it('is not started for a voter that is catching up', async () => {
    const { harness, client, replica } = await startLeader()
    replica.raft.reportUnreachable(replica.raft.configuration.voters[1]!)
    const request = transfer(2)
    harness.submit(client, request)
    await harness.runWhile(() => client.outcome(request) === 'nothing', 10)
    expect(client.reply(request)).toMatchObject({
      error: { code: 'UNAVAILABLE', message: "node 2 can't lead range 2 now: it is still catching up" },
    })
  })

  it('ends after an election timeout without success; the old leader continues, and the caller is told', async () => {
    const { harness, client, replica } = await startLeader()
    const request = transfer(2)
    const written = put('a', '1')
    harness.submit(client, request, written)
    await harness.runFor(ELECTION_MS - 100)
    expect([client.outcome(request), client.outcome(written)]).toEqual(['nothing', 'nothing'])
    await harness.runFor(300)
    expect(client.reply(request)).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN' } })
    expect(client.outcome(written)).toBe('written')
    expect(replica.isLeader).toBe(true)
  })

  it.each([0, 1, 2, 3, 4])(
    'gives the target a full election timeout when started %i ticks into a heartbeat interval',
    async (ticks) => {
      const { harness, client } = await startLeader()
      await harness.runFor(ticks * limits.tickMs)
      const request = transfer(2)
      harness.submit(client, request)
      await harness.runFor(ELECTION_MS - limits.tickMs)
      expect(client.outcome(request)).toBe('nothing')
      await harness.runWhile(() => client.outcome(request) === 'nothing')
      expect(client.outcome(request)).toBe('OUTCOME_UNKNOWN')
    },
  )

  it("can't have two targets: the second one is rejected as retryable, a repetition of the first waits with it", async () => {
    const fixture = await startLeader()
    const { harness, client } = fixture
    const [first, other, again] = [transfer(2), transfer(3), transfer(2)]
    harness.submit(client, first, other, again)
    await harness.runWhile(() => !wasToldToCampaign(fixture))
    winElection(fixture)
    await harness.runWhile(() => client.outcome(again) === 'nothing')
    expect([first, other, again].map((each) => client.outcome(each))).toEqual([
      'transferred',
      'UNAVAILABLE',
      'transferred',
    ])
  })

  it('is referred to the new leader if another node leads', async () => {
    const fixture = await startLeader()
    const { harness, client } = fixture
    const request = transfer(2)
    harness.submit(client, request)
    await harness.runWhile(() => !wasToldToCampaign(fixture))
    winElection(fixture, 3)
    await harness.runWhile(() => client.outcome(request) === 'nothing')
    expect(client.reply(request)).toMatchObject({ error: { code: 'NOT_LEADER', routes: [{ leader: 3 }] } })
    const late = transfer(2)
    await harness.submitAndWait(client, late)
    expect(client.reply(late)).toMatchObject({ error: { code: 'NOT_LEADER', routes: [{ leader: 3 }] } })
  })

  it("does not depend on the range's span, but needs a replica here", async () => {
    const fixture = await startLeader()
    const { harness, client } = fixture
    const [old, gone] = [transfer(2, { generation: 9 }), transfer(2, { range: 99 as typeof DATA })]
    harness.submit(client, old, gone)
    await harness.runWhile(() => !wasToldToCampaign(fixture))
    winElection(fixture)
    await harness.runWhile(() => client.outcome(old) === 'nothing')
    expect([client.outcome(old), client.outcome(gone)]).toEqual(['transferred', 'RANGE_MOVED'])
  })

  it('is answered if the node stops meanwhile', async () => {
    const { harness, client } = await startLeader()
    const request = transfer(2)
    harness.submit(client, request)
    await harness.runFor(50)
    expect(client.outcome(request)).toBe('nothing')
    await harness.stop()
    expect(client.outcome(request)).toBe('UNAVAILABLE')
  })
})
