import { describe, expect, it } from 'vitest'
import { Followers, heartbeat } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, put, split } from './requests.js'

async function startLeader() {
  const harness = await StoreHarness.open({ nodes: 3 })
  const followers = new Followers(harness)
  await harness.waitForLeadership(1)
  await harness.waitForLeadership(DATA)
  await harness.runFor(1_000)
  return { harness, followers, client: new Client() }
}

describe('a store that stops', () => {
  it('answers everything that waits: writes, reads, splits', async () => {
    const { harness, followers, client } = await startLeader()
    for (const type of ['append', 'heartbeat'] as const) followers.ignoredTypes.add(type)
    const [inFlight, reading, splitting] = [put('a', '1'), get(['a']), split('m')]
    harness.submit(client, inFlight, reading, splitting)
    await harness.runFor(5)
    const arrived = [put('b', '1'), get(['b'])]
    harness.submit(client, ...arrived)
    harness.store.stop(() => {})
    await harness.runFor(5)
    expect([inFlight, reading, splitting].map((request) => client.outcome(request))).toEqual([
      'OUTCOME_UNKNOWN',
      'UNAVAILABLE',
      'UNAVAILABLE',
    ])
    expect(arrived.map((request) => client.outcome(request))).toEqual(['UNAVAILABLE', 'UNAVAILABLE'])
  })

  it('accepts no more work: requests are rejected, joining nodes are referred to others, frames are dropped', async () => {
    const { harness, client } = await startLeader()
    let stopped = false
    harness.store.stop(() => {
      stopped = true
    })
    await harness.runWhile(() => !stopped)
    const batches = harness.batches.length
    const sent = harness.sent.length
    const requests = [put('a', '1'), get(['a']), split('m')]
    harness.submit(client, ...requests)
    harness.receive(2, heartbeat(2, 99))
    const joins: string[] = []
    harness.store.join({ token: 't', clientAddress: '', peerAddress: '', pid: 1 }, ({ kind }) => joins.push(kind))
    await harness.runFor(3_000)
    expect(requests.map((request) => client.outcome(request))).toEqual(['UNAVAILABLE', 'UNAVAILABLE', 'UNAVAILABLE'])
    expect(joins).toEqual(['redirect'])
    expect(harness.replica(DATA).raft.term).toBeLessThan(99)
    expect([harness.batches.length, harness.sent.length]).toEqual([batches, sent])
  })

  it('writes nothing to the log after it is done, whatever still arrives', async () => {
    const { harness, client } = await startLeader()
    const requests = Array.from({ length: 200 }, (_, at) => put(`a ${at}`, 'x'))
    let stopped = 0
    for (const [at, request] of requests.entries()) {
      harness.submit(client, request)
      if (at === 100) harness.store.stop(() => stopped++)
      if (stopped === 1) break
      await harness.runFor(0.1)
      harness.receive(2, heartbeat(2, 50 + at))
    }
    await harness.runWhile(() => stopped === 0)
    const batches = harness.batches.length
    harness.receive(2, heartbeat(2, 999))
    await harness.runFor(2_000)
    expect(harness.batches.length).toBe(batches)
    expect(harness.batches.every(({ durable }) => durable)).toBe(true)
    expect(harness.failures).toEqual([])
  })

  it('makes its state durable, so that the next startup replays nothing even after a power failure', async () => {
    let applied = 0
    const harness = await StoreHarness.open({
      onApplied: () => {
        applied++
      },
    })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const keys = Array.from({ length: 50 }, (_, at) => `key ${at}`)
    for (const key of keys) await harness.submitAndWait(client, put(key, key))
    await harness.stop()
    harness.crash()
    applied = 0
    await harness.start()
    expect(applied).toBe(0)
    await harness.waitForLeadership(DATA)
    // Only the first entry of the new term in each range.
    expect(applied).toBeLessThanOrEqual(2)
    const read = get(keys)
    await harness.submitAndWait(client, read)
    expect(client.values(read)).toEqual(keys)
  })

  it('also stops if there is nothing new to write', async () => {
    const harness = await StoreHarness.open()
    await harness.stop()
    await harness.start()
    await harness.stop()
    expect(harness.failures).toEqual([])
  })
})
