import { describe, expect, it } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { append, entry, heartbeat, preVote, vote } from './followers.js'
import { StoreHarness } from './harness.js'
import { DATA } from './requests.js'

describe('acknowledges only what is synced', () => {
  it('a follower accepts an append only when the batch with its entries is durable', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.walGate.close()
    harness.receive(2, append(2, 1, [entry(1), entry(2)]))
    await harness.runFor(50)
    expect(harness.walGate.held).toBe(1)
    expect(harness.messagesTo(2, 'appendAccepted')).toEqual([])
    harness.walGate.open()
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'appendAccepted')).toMatchObject([{ term: 1, matchIndex: 2 }])
  })

  it('an acknowledgement without new entries waits for the same batch as its earlier entries', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.walGate.close()
    harness.receive(2, append(2, 1, [entry(1)]))
    await harness.runFor(5)
    harness.receive(2, append(2, 1, [entry(1)]))
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'appendAccepted')).toEqual([])
    harness.walGate.open()
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'appendAccepted').at(-1)).toMatchObject({ matchIndex: 1 })
  })

  it('items added while a batch is in flight are part of the next one', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.receive(2, append(2, 1, [entry(1)]))
    await harness.runFor(5)
    harness.walGate.close()
    harness.receive(2, append(2, 1, [entry(2)]))
    await harness.runFor(5)
    harness.receive(2, append(2, 1, [entry(3)]))
    await harness.runFor(5)
    const before = harness.batches.filter(({ durable }) => durable).length
    expect(harness.messagesTo(2, 'appendAccepted')).toMatchObject([{ matchIndex: 1 }])
    const acknowledged: { matchIndex: number; durable: number }[] = []
    harness.onSent((_, message) => {
      const durable = harness.batches.filter((batch) => batch.durable).length - before
      if (message.type === 'appendAccepted') acknowledged.push({ matchIndex: message.matchIndex, durable })
    })
    harness.walGate.open()
    await harness.runFor(5)
    expect(acknowledged).toEqual([
      { matchIndex: 2, durable: 1 },
      { matchIndex: 3, durable: 2 },
    ])
  })

  it("a vote is sent only when it is durable, and a vote request only when the candidate's own vote is", async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.walGate.close()
    harness.receive(2, vote(2, 1, { transfer: true }))
    await harness.runFor(50)
    expect(harness.messagesTo(2, 'voteReply')).toEqual([])
    harness.walGate.open()
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'voteReply')).toMatchObject([{ term: 1, granted: true }])

    harness.walGate.close()
    harness.onSent((to, message) => {
      if (message.type !== 'preVote' || message.range !== DATA) return
      harness.receive(to, { ...message, type: 'preVoteReply', from: message.to, to: message.from, granted: true })
    })
    await harness.runWhile(() => harness.replica(DATA).raft.role !== 'candidate')
    await harness.runFor(20)
    expect(harness.messagesTo(2, 'vote')).toEqual([])
    harness.walGate.open()
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'vote')).toMatchObject([{ term: harness.replica(DATA).raft.term, transfer: false }])
  })

  it('an acknowledgement is not sent if its term has ended during the sync', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.walGate.close()
    harness.receive(2, append(2, 1, [entry(1)]))
    await harness.runFor(5)
    harness.receive(3, heartbeat(3, 2))
    await harness.runFor(5)
    harness.walGate.open()
    await harness.runFor(5)
    expect(harness.replica(DATA).raft.term).toBe(2)
    expect(harness.messagesTo(2, 'appendAccepted')).toEqual([])
  })

  it('a pre-vote does not depend on anything durable and does not wait', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    await harness.runFor(limits.electionTicksMin * limits.tickMs)
    harness.walGate.close()
    harness.receive(2, preVote(2, 1))
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'preVoteReply')).toMatchObject([{ granted: true }])
  })

  it('a vote granted before a power failure is not granted to another candidate afterwards', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.receive(2, vote(2, 5, { transfer: true }))
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'voteReply')).toMatchObject([{ granted: true }])
    harness.crash()
    await harness.start()
    harness.receive(3, vote(3, 5, { transfer: true }))
    await harness.runFor(5)
    expect(harness.messagesTo(3, 'voteReply')).toMatchObject([{ term: 5, granted: false }])
  })

  it('every acknowledged write exists after repeated power failures of all nodes', async () => {
    const cluster = new SimCluster({ seed: 'power', syncMsMax: 4 })
    await cluster.start()
    const random = cluster.random.fork('crashes')
    const db = cluster.client()
    const acknowledged = new Map<string, string>()
    for (let round = 0; round < 12; round++) {
      const calls = Array.from({ length: 30 }, (_, at) => {
        const [key, value] = [`${at % 10}`, `${round}/${at}`]
        return () => db.put(`${key}/${value}`, value).then(() => acknowledged.set(`${key}/${value}`, value))
      })
      const running = calls.map((call) => call().catch(() => {}))
      await cluster.runFor(random.between(0.5, 8))
      // Two of three nodes, or all: a majority loses its unsynced data.
      const crashed = random.chance(0.5) ? [1, 2, 3] : [1, 2, 3].filter((id) => id !== 1 + (round % 3))
      for (const id of crashed) cluster.crash(id)
      await cluster.runFor(random.between(0, 20))
      for (const id of crashed) cluster.restart(id)
      await cluster.run(() => Promise.all(running))
    }
    expect(acknowledged.size).toBe(12 * 30)
    const keys = [...acknowledged.keys()]
    expect(await cluster.run(() => db.getMany(keys))).toEqual([...acknowledged.values()])
    expect(cluster.violations).toEqual([])
  })
})
