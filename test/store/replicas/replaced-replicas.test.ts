import { describe, expect, it } from 'vitest'
import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../src/common/base/ids.js'
import type { Command } from '../../../src/store/kv/types.js'
import type { Entry } from '../../../src/store/raft/types.js'
import type { PlaceMessage, VacantMessage } from '../../../src/store/replicas/base/ports.js'
import { replicaCodec } from '../../../src/store/storage/codec/replica-codec.js'
import type { WalItem } from '../../../src/store/storage/types.js'
import { append, Followers, heartbeat } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, origin, put, putWrite, v } from './requests.js'
import { sendSnapshot } from './snapshots.js'

const ONE = 1 as ReplicaId
const FIVE = 5 as ReplicaId
const EVERYTHING = { reason: 'injected by the test', storages: [1, 2, 3, 4] as StorageId[], changeLogs: [], gaps: [] }

const removed = { type: 'removed', range: DATA, replica: ONE, committed: [] } as const

function commands(index: number, list: readonly Command[]): Entry {
  const timestamp = list.at(-1)!.version
  const payload = replicaCodec.encodeCommands(list)
  return { index: index as LogIndex, term: 1 as Term, timestamp, kind: 'commands', payload }
}

function writing(index: number, key: string): Entry {
  const version = v(index * 1_000)
  const writes = [putWrite(key, 'x')]
  const generation = 1 as never
  return commands(index, [
    { kind: 'write', version, origin: null, generation, conditions: [], writes, returnCurrent: false },
  ])
}

/** The items written to the log for the data range, in order. */
function itemsOf<K extends WalItem['kind']>(harness: StoreHarness, kind: K): Extract<WalItem, { kind: K }>[] {
  return harness.batches
    .flatMap(({ items }) => items)
    .filter(
      (item): item is Extract<WalItem, { kind: K }> => item.kind === kind && 'range' in item && item.range === DATA,
    )
}

/**
 * The leader on node 2 sends messages to replica 5 here, and has it created when this node reports that it is possible.
 */
async function place(harness: StoreHarness): Promise<void> {
  const { descriptor } = harness.store.replica(1 as RangeId)!
  const of = { ...descriptor, range: DATA, span: { start: '\x09' as never, end: null }, nextReplica: 6 as ReplicaId }
  const message = (nonce: number | null): PlaceMessage => ({ type: 'place', replica: FIVE, descriptor: of, nonce })
  const before = harness.sent.length
  const findSent = (type: string) => harness.sent.slice(before).find(({ message: sent }) => sent.type === type)
  harness.receive(2, { ...append(2, 7, []), to: FIVE })
  await harness.runFor(5)
  if (findSent('absent') === undefined) return
  harness.receive(2, message(null))
  await harness.runFor(5)
  const vacant = findSent('vacant')?.message as VacantMessage | undefined
  if (vacant === undefined) return
  harness.receive(2, message(vacant.nonce))
  await harness.runFor(20)
}

describe('a removed replica', () => {
  it('gets no more ticks: its last write may end at any time', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.walGate.close()
    harness.receive(2, append(2, 1, [writing(1, 'a')]))
    await harness.runFor(20)
    harness.receive(2, removed)
    await harness.runFor(3_000)
    harness.walGate.open()
    await harness.runFor(100)
    expect(harness.failures).toEqual([])
    expect(harness.store.replica(DATA)).toBeUndefined()
  })

  it('writes its tombstone before another one is created: the data of the new one is not deleted with the old log', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    harness.stateGate.close()
    harness.receive(2, removed)
    await harness.runFor(20)
    await place(harness)
    harness.stateGate.open()
    await harness.runFor(100)
    await place(harness)
    expect(harness.failures).toEqual([])
    expect(harness.replica(DATA).id).toBe(FIVE)
    expect(itemsOf(harness, 'tombstone').map(({ minReplicaId }) => minReplicaId)).toEqual([2, 5])
  })

  it('shares one state sync with many others', async () => {
    const splitAt = ['b', 'c', 'd', 'e', 'f', 'g']
    const harness = await StoreHarness.open({ nodes: 3, splitAt })
    const ranges = splitAt.map((_, at) => (DATA + at) as RangeId)
    harness.receive(2, ...ranges.map((range) => ({ ...removed, range })))
    await harness.runFor(200)
    const items = harness.batches.flatMap(({ items: all }) => all)
    expect(items.filter(({ kind }) => kind === 'tombstone')).toHaveLength(ranges.length)
    expect(items.filter(({ kind }) => kind === 'node').length).toBeLessThanOrEqual(3)
  })
})

describe('a replica whose state is invalidated', () => {
  it('keeps the truncation point of a checkpoint that is being written', async () => {
    const harness = await StoreHarness.open({ nodes: 3, limits: { stateSyncEveryBytes: 20_000 } })
    new Followers(harness)
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const truncations = () => itemsOf(harness, 'checkpoint').filter(({ checkpoint }) => checkpoint.truncated.index > 0)
    for (let n = 0; n < 100 && truncations().length === 0; n++) {
      harness.submit(client, put(`key ${n}`, 'x'.repeat(1_000)))
      for (let step = 0; step < 50 && truncations().length === 0; step++) await harness.runFor(0.05)
    }
    expect(truncations()).toHaveLength(1)
    expect(harness.batches.at(-1)!.durable).toBe(false)
    harness.store.reportCorruption(EVERYTHING)
    await harness.runFor(100)
    expect(harness.failures).toEqual([])
    expect(itemsOf(harness, 'checkpoint').at(-1)!.checkpoint).toMatchObject({ isInvalidated: true })
    harness.crash()
    await harness.start()
    expect(harness.replica(DATA).hasState).toBe(false)
  })

  it('stops applying entries as soon as a consistency check fails', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    for (const from of [2, 3]) {
      const message = { type: 'digest', range: DATA, from: from as ReplicaId, to: ONE, index: 1 as LogIndex } as const
      harness.receive(from, { ...message, digest: 12_345 })
    }
    const entries = [commands(1, [{ kind: 'digest', version: v(1_000) }]), writing(2, 'a'), writing(3, 'b')]
    harness.receive(2, append(2, 1, entries, { commit: 3 }))
    await harness.runFor(50)
    expect(harness.failures).toEqual([])
    expect(harness.replica(DATA)).toMatchObject({ hasState: false, applied: 1 })
  })

  it('does not answer repeated requests from its old state', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    new Followers(harness)
    await harness.waitForLeadership(DATA)
    await harness.runFor(1_000)
    const client = new Client()
    const request = put('a', '1', { origin: origin('writer', 1) })
    await harness.submitAndWait(client, request)
    harness.store.reportCorruption(EVERYTHING)
    const again = { ...request, id: request.id + 1_000_000 }
    await harness.submitAndWait(client, again)
    expect([client.outcome(request), client.outcome(again)]).toEqual(['written', 'NOT_LEADER'])
  })

  it('stays invalidated if a snapshot switch was still waiting for its WAL batch', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    await sendSnapshot(harness)
    await harness.runWhile(() => harness.replica(DATA).applied < 20)
    harness.store.reportCorruption(EVERYTHING)
    await harness.runFor(100)
    expect(harness.replica(DATA).hasState).toBe(false)
    expect(itemsOf(harness, 'checkpoint').at(-1)!.checkpoint).toMatchObject({
      applied: { index: 20 },
      isInvalidated: true,
    })
    expect(harness.failures).toEqual([])
  })
})

it.each([150, 450, 750, 1_050])('a replica removed at %i ms, as its timeout is shortened, is never due', async (ms) => {
  const harness = await StoreHarness.open({ nodes: 3 })
  const replica = harness.replica(DATA)
  const message = heartbeat(2, 1)
  for (let atMs = 0; atMs < ms; atMs += 150) {
    harness.receive(2, message)
    await harness.runFor(150)
  }
  const { range, from, to, incarnation, term } = message
  harness.receive(2, { type: 'timeoutNow', range, from, to, incarnation, term }, removed)
  await harness.runFor(2_000)
  expect(harness.store.replica(DATA)).toBeUndefined()
  // A snapshot that ends after the removal makes this call.
  expect(() => replica.syncTicks()).not.toThrow()
})
