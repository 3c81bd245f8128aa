import { describe, expect, it } from 'vitest'
import type { LogIndex, RangeId, Term } from '../../../src/common/base/ids.js'
import type { Entry } from '../../../src/store/raft/types.js'
import { encodeCommands } from '../../../src/store/storage/codec/entry.js'
import type { Checkpoint } from '../../../src/store/storage/types.js'
import { append, Followers } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, k, origin, put, v, write } from './requests.js'

/** The checkpoints of the data range in the log, and whether their batch is durable. */
function checkpoints(harness: StoreHarness): { checkpoint: Checkpoint; durable: boolean }[] {
  return harness.batches.flatMap(({ items, durable }) =>
    items.flatMap((item) =>
      item.kind === 'checkpoint' && item.range === DATA ? [{ checkpoint: item.checkpoint, durable }] : [],
    ),
  )
}

const lastApplied = (harness: StoreHarness) => checkpoints(harness).at(-1)?.checkpoint.applied.index ?? 0

describe('replays the entries that a power failure removed from the state', () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 8])('seed %i: same digest, values and sessions as before', async (seed) => {
    const applied = new Map<number, number>()
    let repeated = 0
    const harness = await StoreHarness.open({
      seed,
      limits: { stateSyncEveryBytes: 48 * 1024 },
      onApplied: ({ range, applied: index, machine }) => {
        if (range !== DATA) return
        const { digest } = machine.bookkeeping
        if (applied.has(index)) repeated++
        expect(applied.get(index) ?? digest).toBe(digest)
        applied.set(index, digest)
      },
    })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const expected = new Map<string, string>()
    for (let round = 0; round < 40; round++) {
      const requests = [0, 1, 2].map((at) => {
        const [key, value] = [`key ${(round * 7 + at) % 25}`, `${seed}/${round}/${at}`]
        expected.set(key, value)
        return put(key, value, {
          origin: origin('writer', round * 3 + at + 1, { lowestPending: Math.max(1, round * 3 - 30) }),
        })
      })
      await harness.submitAndWait(client, ...requests)
      expect(requests.map((request) => client.outcome(request))).toEqual(['written', 'written', 'written'])
    }
    const before = harness.replica(DATA)
    const image = before.machine.sessions.dump()
    expect(lastApplied(harness)).toBeGreaterThan(1)
    expect(lastApplied(harness)).toBeLessThan(before.applied)

    harness.crash()
    await harness.start()
    const after = await harness.waitForLeadership(DATA)
    expect(repeated).toBeGreaterThan(0)
    expect(after.machine.bookkeeping.digest).toBe(before.machine.bookkeeping.digest)
    expect(after.machine.sessions.dump()).toEqual(image)
    const read = get([...expected.keys()])
    await harness.submitAndWait(client, read)
    expect(client.values(read)).toEqual([...expected.values()])
  })

  it('conditions and deletes have the same results in the replay, whatever later records the state has', async () => {
    const harness = await StoreHarness.open({ seed: 5, limits: { latestCacheBytes: 600 } })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    await harness.submitAndWait(client, put('a', '1'))
    for (let round = 0; round < 10; round++) {
      const absent = write([{ kind: 'delete', key: k('a') }], { conditions: [{ kind: 'absent', key: k('b') }] })
      await harness.submitAndWait(client, absent, put('a', `again ${round}`), put('b', '1'))
      await harness.submitAndWait(client, write([{ kind: 'delete', key: k('b') }]))
    }
    const { digest } = harness.replica(DATA).machine.bookkeeping
    harness.crash()
    await harness.start()
    expect((await harness.waitForLeadership(DATA)).machine.bookkeeping.digest).toBe(digest)
  })
})

describe('a checkpoint', () => {
  it('is written to the log only after the state up to it is durable', async () => {
    const harness = await StoreHarness.open({ limits: { stateSyncEveryBytes: 32 * 1024 } })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    harness.stateGate.close()
    for (let round = 0; round < 20; round++) await harness.submitAndWait(client, put('a', 'x'.repeat(1_000)))
    await harness.runFor(100)
    expect(lastApplied(harness)).toBe(0)
    harness.stateGate.open()
    await harness.runFor(100)
    expect(lastApplied(harness)).toBeGreaterThan(0)
  })

  it('is written after replayCommandsTarget commands, counting replayed ones, so that repeated crashes do not lengthen replay', async () => {
    const harness = await StoreHarness.open({ limits: { replayCommandsTarget: 10 } })
    const client = new Client()
    for (const isDue of [false, true]) {
      await harness.waitForLeadership(DATA)
      for (let round = 0; round < 6; round++) await harness.submitAndWait(client, put('a', 'x'))
      await harness.runFor(600)
      expect(lastApplied(harness) > 0).toBe(isDue)
      harness.crash()
      await harness.start()
    }
  })

  it('is written later if the commands are spread over many ranges, since each range needs its own', async () => {
    const keys = Array.from({ length: 60 }, (_, at) => `key ${100 + at}`)
    const harness = await StoreHarness.open({ splitAt: keys.slice(1), limits: { replayCommandsTarget: 100 } })
    const client = new Client()
    await harness.runFor(3_000)
    const before = lastApplied(harness)
    const putAll = () =>
      harness.submitAndWait(client, ...keys.map((key, at) => put(key, 'x', { range: (DATA + at) as RangeId })))
    for (const isDue of [false, true]) {
      await putAll()
      await putAll()
      await harness.runFor(600)
      expect(lastApplied(harness) > before).toBe(isDue)
    }
  })

  it('does not count before its own batch is durable: the log before it is kept until then', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    const replica = await harness.waitForLeadership(DATA)
    for (let round = 0; round < 5; round++) await harness.submitAndWait(client, put('a', 'x'))
    harness.stateGate.close()
    harness.store.stop(() => {})
    await harness.runFor(20)
    harness.walGate.close()
    harness.stateGate.open()
    await harness.runFor(20)
    expect(checkpoints(harness).at(-1)).toMatchObject({ durable: false })
    expect(replica.needsCheckpoint(0 as LogIndex)).toBe(true)
    harness.walGate.open()
    await harness.runFor(50)
    expect(checkpoints(harness).at(-1)).toMatchObject({ durable: true })
    expect(replica.needsCheckpoint(0 as LogIndex)).toBe(false)
  })

  it.each([
    { applied: 10, allPersisted: 4, truncated: 4 },
    { applied: 6, allPersisted: 9, truncated: 6 },
    { applied: 7, allPersisted: 0, truncated: 0 },
  ])('applied $applied, on all disks $allPersisted: the log is truncated up to $truncated', async (place) => {
    const harness = await StoreHarness.open({ nodes: 3 })
    const entries = Array.from(
      { length: 10 },
      (_, at): Entry => ({
        index: (at + 1) as LogIndex,
        term: 1 as Term,
        timestamp: v(at + 1),
        kind: 'commands',
        payload: encodeCommands([]),
      }),
    )
    harness.receive(2, append(2, 1, entries))
    await harness.runFor(5)
    harness.receive(2, append(2, 1, entries.slice(-1), { commit: place.applied, allPersisted: place.allPersisted }))
    await harness.runFor(5)
    await harness.stop()
    expect(checkpoints(harness).at(-1)?.checkpoint).toMatchObject({
      applied: { index: place.applied },
      truncated: { index: place.truncated },
    })
  })
})

describe('apply', () => {
  it("does not write to the state store what the node's own log lacks, even if it is committed", async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    new Followers(harness)
    await harness.waitForLeadership(DATA)
    await harness.runFor(1_000)
    const client = new Client()
    expect(harness.state.writeBufferBytes).toBe(0)
    harness.walGate.close()
    await harness.submitAndWait(client, put('a', '1'))
    await harness.runFor(100)
    expect(client.messages).toEqual([1])
    expect(harness.state.writeBufferBytes).toBeGreaterThan(0)
    harness.walGate.open()
    await harness.runFor(100)
    expect(harness.state.writeBufferBytes).toBe(0)
  })

  it('uses the records that it found before it fetched the others, even if the cache has dropped them since', async () => {
    const harness = await StoreHarness.open({ limits: { latestCacheBytes: 4_096 } })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const cold = Array.from({ length: 60 }, (_, at) => `cold ${at}`)
    await harness.submitAndWait(client, ...cold.map((key) => put(key, 'x'.repeat(50))))
    await harness.submitAndWait(client, put('known', '1'))
    await harness.runFor(20)
    const keys = ['known', ...cold]
    const remove = write(keys.map((key) => ({ kind: 'delete', key: k(key) })))
    await harness.submitAndWait(client, remove)
    expect(client.reply(remove)).toMatchObject({ kind: 'written', results: keys.map(() => true) })
  })

  it('waits while the state store is behind, and continues afterwards', async () => {
    const harness = await StoreHarness.open()
    const client = new Client()
    await harness.waitForLeadership(DATA)
    harness.stateGate.close()
    const big = 'x'.repeat(1_000_000)
    const requests = Array.from({ length: 70 }, (_, at) => put(`key ${at}`, big))
    for (const request of requests) {
      harness.submit(client, request)
      await harness.runFor(5)
    }
    const outcome = requests.map((request) => client.outcome(request))
    expect(outcome.filter((word) => word === 'written').length).toBeGreaterThan(60)
    // The others wait for half of their timeout.
    await harness.runFor(2_500)
    const rejected = requests.find((request) => client.outcome(request) === 'OVERLOADED')
    expect(client.reply(rejected!)).toMatchObject({ error: { retryAfterMs: 20 } })
    harness.stateGate.open()
    await harness.runFor(200)
    await harness.submitAndWait(client, put('after', '1'))
    expect(requests.map((request) => client.outcome(request))).not.toContain('nothing')
  })
})
