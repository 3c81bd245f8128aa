import { expect, test } from 'vitest'
import type { Message } from '../../../src/store/raft/types.js'
import { replica, voters } from './configuration.js'
import { testConfig } from './node.js'
import { only, Replica } from './replica.js'

/** [to, number of entries] of each append. */
const sent = (messages: readonly Message[]) =>
  only(messages, 'append').map((message) => [message.to, message.entries.length])

/** A leader whose first entry was acknowledged by the peers `prompt`, and later by the others. */
function leaderOf(size: number, prompt: readonly number[]): Replica {
  const ids = Array.from({ length: size }, (_, n) => n + 1)
  const raft = new Replica({ configuration: voters(...ids), config: { deferredBytesMax: 10 } })
  raft.lead(...ids.slice(1))
  for (const id of prompt) raft.accepted(id, 1)
  for (const id of ids.slice(1)) if (!prompt.includes(id)) raft.accepted(id, 1)
  raft.said()
  return raft
}

test('new entries go at once to the peer that acknowledged first, and to the other one later, together', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  expect(sent(raft.said())).toEqual([[3, 1]])
  raft.accepted(3, 2)
  expect(raft.up.commit).toBe(2)
  raft.propose()
  expect(sent(raft.said())).toEqual([[3, 1]])
  expect(raft.up.hasDeferred).toBe(true)
  raft.up.sendDeferred()
  expect(sent(raft.said())).toEqual([[2, 2]])
  expect(raft.up.hasDeferred).toBe(false)
})

test('of five replicas, two peers get new entries at once', () => {
  const raft = leaderOf(5, [4, 5])
  raft.propose()
  expect(sent(raft.said())).toEqual([
    [4, 1],
    [5, 1],
  ])
})

test('if the preferred peer is silent, the one that completes the commit is preferred from then on', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  raft.said()
  raft.up.sendDeferred()
  raft.said()
  raft.accepted(2, 2)
  expect(raft.up.commit).toBe(2)
  raft.propose()
  expect(sent(raft.said())).toEqual([[2, 1]])
})

test('large entries are not deferred', () => {
  const raft = leaderOf(3, [3])
  raft.propose(10)
  expect(sent(raft.said())).toEqual([
    [2, 1],
    [3, 1],
  ])
})

test('nothing stays deferred when the preferred peer is disconnected, or leadership is transferred', () => {
  for (const event of ['disconnected', 'transferred'] as const) {
    const raft = leaderOf(3, [3])
    raft.propose()
    raft.said()
    if (event === 'disconnected') raft.up.unreachable(replica(3))
    else raft.up.transferLead(replica(2))
    expect(sent(raft.said())).toEqual([[2, 1]])
  }
})

test('the next heartbeat sends what was deferred, too', () => {
  const raft = leaderOf(3, [3])
  raft.propose()
  raft.said()
  raft.tick(testConfig.heartbeatTicks)
  expect(sent(raft.said())).toEqual([[2, 1]])
})

test('a peer whose agreement to rest arrives late gets what was deferred meanwhile', () => {
  const raft = leaderOf(3, [3])
  raft.tick(testConfig.heartbeatTicks)
  raft.said()
  const { term, lastIndex, readRounds } = raft.up
  raft.propose()
  expect(sent(raft.said())).toEqual([[3, 1]])
  raft.hear({ type: 'heartbeatReply', from: 2, term, lastIndex, round: readRounds.last, quiesce: true })
  expect(sent(raft.said())).toEqual([[2, 1]])
})
