import { describe, expect, it } from 'vitest'
import type { IncarnationId, LogIndex, ReplicaId, Term } from '../../../src/common/base/ids.js'
import type { AppendAccepted, HeartbeatReply } from '../../../src/store/raft/types.js'
import { Followers } from './followers.js'
import { BOOT, StoreHarness } from './harness.js'
import { Client, DATA, get, put } from './requests.js'

/** Starts a leader of three replicas, at the beginning of a heartbeat interval. The test answers for node 3. */
async function startLeader() {
  const harness = await StoreHarness.open({ nodes: 3 })
  const followers = new Followers(harness)
  await harness.waitForLeadership(1)
  const { raft } = await harness.waitForLeadership(DATA)
  const client = new Client()
  await harness.submitAndWait(client, put('a', 'x'))
  const heartbeats = harness.messagesTo(2, 'heartbeat').length
  await harness.runWhile(() => harness.messagesTo(2, 'heartbeat').length === heartbeats)
  await harness.runFor(10)
  followers.mute.add(3)
  const envelope = { range: DATA, from: 3 as ReplicaId, to: 1 as ReplicaId, incarnation: BOOT, term: raft.term }
  const ack = (): AppendAccepted => ({ type: 'appendAccepted', ...envelope, matchIndex: raft.lastIndex })
  const heartbeatReply = (): HeartbeatReply => ({
    type: 'heartbeatReply',
    ...envelope,
    round: raft.readRounds.last,
    lastIndex: raft.lastIndex,
    needsSnapshot: false,
  })
  return { harness, followers, client, raft, ack, heartbeatReply }
}

describe('a reply after the quorum', () => {
  it('to a read starts no loop iteration of its own', async () => {
    const { harness, client, heartbeatReply } = await startLeader()
    await harness.submitAndWait(client, get(['a']))
    const before = harness.iterations
    harness.receive(3, heartbeatReply())
    await harness.runFor(1)
    expect(harness.iterations).toBe(before)
  })

  it('to a write is redundant even if the next write has been proposed', async () => {
    const { harness, followers, client, raft, ack } = await startLeader()
    await harness.submitAndWait(client, put('a', 'y'))
    const late = ack()
    followers.mute.add(2)
    harness.submit(client, put('a', 'z'))
    await harness.runFor(1)
    expect([raft.isRedundantReply(late), raft.isRedundantReply(ack())]).toEqual([true, false])
  })

  it('is still recorded soon', async () => {
    const { harness, client, raft, ack } = await startLeader()
    await harness.submitAndWait(client, put('a', 'y'))
    harness.receive(3, ack())
    await harness.runFor(6)
    expect(raft.allPersisted).toBe(raft.lastIndex)
  })

  it('causes no delayed iteration if another one has handled it', async () => {
    const { harness, client, heartbeatReply } = await startLeader()
    harness.receive(3, heartbeatReply())
    harness.submit(client)
    await harness.runFor(1)
    const before = harness.iterations
    await harness.runFor(6)
    expect(harness.iterations).toBe(before)
  })
})

describe('a heartbeat reply is not redundant', () => {
  it.each<[string, Partial<HeartbeatReply>]>([
    ['from a later term', { term: 9 as Term }],
    ['from a restarted node', { incarnation: (BOOT + 1) as IncarnationId }],
    ['from a replica that needs a snapshot', { needsSnapshot: true }],
    ['from an unknown replica', { from: 9 as ReplicaId }],
  ])('%s', async (_, change) => {
    const { raft, heartbeatReply } = await startLeader()
    expect(raft.isRedundantReply(heartbeatReply())).toBe(true)
    expect(raft.isRedundantReply({ ...heartbeatReply(), ...change })).toBe(false)
  })

  it('if a read waits for it', async () => {
    const { harness, followers, client, raft, heartbeatReply } = await startLeader()
    followers.mute.add(2)
    harness.submit(client, get(['a']))
    await harness.runFor(1)
    expect(raft.isRedundantReply(heartbeatReply())).toBe(false)
  })

  it('if an append to its replica may be lost', async () => {
    const { harness, client, raft, heartbeatReply } = await startLeader()
    await harness.submitAndWait(client, put('a', 'y'))
    expect(raft.isRedundantReply({ ...heartbeatReply(), lastIndex: (raft.lastIndex - 1) as LogIndex })).toBe(false)
  })
})
