import { describe, expect, it } from 'vitest'
import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../src/common/base/ids.js'
import type { Command } from '../../../src/store/kv/types.js'
import type { Entry } from '../../../src/store/raft/types.js'
import type { PlaceMessage, VacantMessage } from '../../../src/store/replicas/ports.js'
import { replicaCodec } from '../../../src/store/storage/codec/replica-codec.js'
import type { WalItem } from '../../../src/store/storage/types.js'
import { Bench } from './bench.js'
import { append, Followers, heartbeat } from './followers.js'
import { Client, DATA, origin, put, putWrite, v } from './requests.js'
import { sendSnapshot } from './snapshots.js'

const ONE = 1 as ReplicaId
const FIVE = 5 as ReplicaId
const EVERYTHING = { reason: 'a test says so', storages: [1, 2, 3, 4] as StorageId[], changeLogs: [], gaps: [] }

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
function itemsOf<K extends WalItem['kind']>(bench: Bench, kind: K): Extract<WalItem, { kind: K }>[] {
  return bench.batches
    .flatMap(({ items }) => items)
    .filter(
      (item): item is Extract<WalItem, { kind: K }> => item.kind === kind && 'range' in item && item.range === DATA,
    )
}

/** The leader on node 2 sends messages to replica 5 here, and has it created when this node reports that it is possible. */
async function place(bench: Bench): Promise<void> {
  const { descriptor } = bench.store.replica(1 as RangeId)!
  const of = { ...descriptor, range: DATA, span: { start: '\x09' as never, end: null }, nextReplica: 6 as ReplicaId }
  const message = (nonce: number | null): PlaceMessage => ({ type: 'place', replica: FIVE, descriptor: of, nonce })
  const before = bench.sent.length
  const hears = (type: string) => bench.sent.slice(before).find(({ message: sent }) => sent.type === type)
  bench.receive(2, { ...append(2, 7, []), to: FIVE })
  await bench.runFor(5)
  if (hears('absent') === undefined) return
  bench.receive(2, message(null))
  await bench.runFor(5)
  const vacant = hears('vacant')?.message as VacantMessage | undefined
  if (vacant === undefined) return
  bench.receive(2, message(vacant.nonce))
  await bench.runFor(20)
}

describe('a removed replica', () => {
  it('gets no more ticks: its last write may end at any time', async () => {
    const bench = await Bench.open({ nodes: 3 })
    bench.logGate.close()
    bench.receive(2, append(2, 1, [writing(1, 'a')]))
    await bench.runFor(20)
    bench.receive(2, removed)
    await bench.runFor(3_000)
    bench.logGate.open()
    await bench.runFor(100)
    expect(bench.failures).toEqual([])
    expect(bench.store.replica(DATA)).toBeUndefined()
  })

  it('writes its tombstone before another one is created: the data of the new one is not deleted with the old log', async () => {
    const bench = await Bench.open({ nodes: 3 })
    bench.stateGate.close()
    bench.receive(2, removed)
    await bench.runFor(20)
    await place(bench)
    bench.stateGate.open()
    await bench.runFor(100)
    await place(bench)
    expect(bench.failures).toEqual([])
    expect(bench.replica(DATA).id).toBe(FIVE)
    expect(itemsOf(bench, 'tombstone').map(({ minReplicaId }) => minReplicaId)).toEqual([2, 5])
  })

  it('shares one state sync with many others', async () => {
    const splitAt = ['b', 'c', 'd', 'e', 'f', 'g']
    const bench = await Bench.open({ nodes: 3, splitAt })
    const ranges = splitAt.map((_, at) => (DATA + at) as RangeId)
    bench.receive(2, ...ranges.map((range) => ({ ...removed, range })))
    await bench.runFor(200)
    const items = bench.batches.flatMap(({ items: all }) => all)
    expect(items.filter(({ kind }) => kind === 'tombstone')).toHaveLength(ranges.length)
    expect(items.filter(({ kind }) => kind === 'node').length).toBeLessThanOrEqual(3)
  })
})

describe('a replica that gives up its state', () => {
  it('while a checkpoint that truncates its log is being written: the log begins where that checkpoint says', async () => {
    const bench = await Bench.open({ nodes: 3, limits: { stateSyncEveryBytes: 20_000 } })
    new Followers(bench)
    const client = new Client()
    await bench.leads(DATA)
    const cuts = () => itemsOf(bench, 'checkpoint').filter(({ checkpoint }) => checkpoint.truncated.index > 0)
    for (let n = 0; n < 100 && cuts().length === 0; n++) {
      bench.submit(client, put(`key ${n}`, 'x'.repeat(1_000)))
      for (let step = 0; step < 50 && cuts().length === 0; step++) await bench.runFor(0.05)
    }
    expect(cuts()).toHaveLength(1)
    expect(bench.batches.at(-1)!.durable).toBe(false)
    bench.store.reportCorruption(EVERYTHING)
    await bench.runFor(100)
    expect(bench.failures).toEqual([])
    expect(itemsOf(bench, 'checkpoint').at(-1)!.checkpoint).toMatchObject({ isInvalidated: true })
    bench.crash()
    await bench.start()
    expect(bench.replica(DATA).hasState).toBe(false)
  })

  it("because of the others' digests, while it applies entries: applies nothing more", async () => {
    const bench = await Bench.open({ nodes: 3 })
    for (const from of [2, 3]) {
      const message = { type: 'digest', range: DATA, from: from as ReplicaId, to: ONE, index: 1 as LogIndex } as const
      bench.receive(from, { ...message, digest: 12_345 })
    }
    const entries = [commands(1, [{ kind: 'digest', version: v(1_000) }]), writing(2, 'a'), writing(3, 'b')]
    bench.receive(2, append(2, 1, entries, { commit: 3 }))
    await bench.runFor(50)
    expect(bench.failures).toEqual([])
    expect(bench.replica(DATA)).toMatchObject({ hasState: false, applied: 1 })
  })

  it('does not answer repeated requests from its old state', async () => {
    const bench = await Bench.open({ nodes: 3 })
    new Followers(bench)
    await bench.leads(DATA)
    await bench.runFor(1_000)
    const client = new Client()
    const request = put('a', '1', { origin: origin('writer', 1) })
    await bench.ask(client, request)
    bench.store.reportCorruption(EVERYTHING)
    const again = { ...request, id: request.id + 1_000_000 }
    await bench.ask(client, again)
    expect([client.said(request), client.said(again)]).toEqual(['written', 'NOT_LEADER'])
  })

  it('between the installation of a snapshot and the batch with the switch: the switch does not restore the state', async () => {
    const bench = await Bench.open({ nodes: 3 })
    await sendSnapshot(bench)
    await bench.runWhile(() => bench.replica(DATA).applied < 20)
    bench.store.reportCorruption(EVERYTHING)
    await bench.runFor(100)
    expect(bench.replica(DATA).hasState).toBe(false)
    expect(itemsOf(bench, 'checkpoint').at(-1)!.checkpoint).toMatchObject({ applied: { index: 20 }, isInvalidated: true })
    expect(bench.failures).toEqual([])
  })
})

it.each([150, 450, 750, 1_050])('a replica removed at %i ms, as its timeout is shortened, is never due', async (ms) => {
  const bench = await Bench.open({ nodes: 3 })
  const replica = bench.replica(DATA)
  const beat = heartbeat(2, 1)
  for (let atMs = 0; atMs < ms; atMs += 150) {
    bench.receive(2, beat)
    await bench.runFor(150)
  }
  const { range, from, to, boot, term } = beat
  bench.receive(2, { type: 'timeoutNow', range, from, to, boot, term }, removed)
  await bench.runFor(2_000)
  expect(bench.store.replica(DATA)).toBeUndefined()
  // As a snapshot does that ends late.
  expect(() => replica.syncTicks()).not.toThrow()
})
