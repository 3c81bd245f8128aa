import { expect, test } from 'vitest'
import type { Message } from '../../../src/store/raft/types.js'
import { replica, voters } from './configuration.js'
import { testConfig } from './node.js'
import { ofType, Replica } from './replica.js'

/** [to, number of entries] of each append. */
const sent = (messages: readonly Message[]) =>
  ofType(messages, 'append').map((message) => [message.to, message.entries.length])

/** A leader whose first entry was acknowledged by the peers `prompt`, and later by the others. */
function leaderOf(size: number, prompt: readonly number[]): Replica {
  const ids = Array.from({ length: size }, (_, n) => n + 1)
  const raft = new Replica({ configuration: voters(...ids), config: { deferredBytesMax: 10 } })
  raft.becomeLeader(...ids.slice(1))
  for (const id of prompt) raft.receiveAck(id, 1)
  for (const id of ids.slice(1)) if (!prompt.includes(id)) raft.receiveAck(id, 1)
  raft.drain()
  return raft
}

test('sends new entries immediately to the fastest peer, and later in a batch to the other', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  expect(sent(raft.drain())).toEqual([[3, 1]])
  raft.receiveAck(3, 2)
  expect(raft.raft.commit).toBe(2)
  raft.propose()
  expect(sent(raft.drain())).toEqual([[3, 1]])
  expect(raft.raft.hasDeferred).toBe(true)
  raft.raft.sendDeferred()
  expect(sent(raft.drain())).toEqual([[2, 2]])
  expect(raft.raft.hasDeferred).toBe(false)
})

test('sends new entries immediately to two peers in a group of five', () => {
  const raft = leaderOf(5, [4, 5])
  raft.propose()
  expect(sent(raft.drain())).toEqual([
    [4, 1],
    [5, 1],
  ])
})

test('if the preferred peer is silent, the one that completes the commit is preferred from then on', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  raft.drain()
  raft.raft.sendDeferred()
  raft.drain()
  raft.receiveAck(2, 2)
  expect(raft.raft.commit).toBe(2)
  raft.propose()
  expect(sent(raft.drain())).toEqual([[2, 1]])
})

test('large entries are not deferred', () => {
  const raft = leaderOf(3, [3])
  raft.propose(10)
  expect(sent(raft.drain())).toEqual([
    [2, 1],
    [3, 1],
  ])
})

test('nothing stays deferred when the preferred peer is disconnected, or leadership is transferred', () => {
  for (const event of ['disconnected', 'transferred'] as const) {
    const raft = leaderOf(3, [3])
    raft.propose()
    raft.drain()
    if (event === 'disconnected') raft.raft.reportUnreachable(replica(3))
    else raft.raft.transferLeadership(replica(2))
    expect(sent(raft.drain())).toEqual([[2, 1]])
  }
})

test('a heartbeat flushes deferred appends', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  raft.drain()
  raft.tick(testConfig.heartbeatTicks)
  expect(sent(raft.drain())).toEqual([[2, 1]])
})

test('flushes deferred appends to a peer whose agreement to quiesce arrives late', () => {
  const raft = leaderOf(3, [3])
  raft.tick(testConfig.heartbeatTicks)
  raft.drain()
  const { term, lastIndex, readRounds } = raft.raft
  raft.propose()
  expect(sent(raft.drain())).toEqual([[3, 1]])
  raft.receive({ type: 'heartbeatReply', from: 2, term, lastIndex, round: readRounds.last, quiesce: true })
  expect(sent(raft.drain())).toEqual([[2, 1]])
})
