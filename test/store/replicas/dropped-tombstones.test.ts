import { describe, expect, it, vi } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, Key, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import type { NodeInventory } from '../../../src/common/base/recovery.js'
import type { Command } from '../../../src/store/kv/types.js'
import { encodeCommands } from '../../../src/store/storage/codec/entry.js'
import { segmentPath } from '../../../src/store/storage/wal/segments.js'
import { append, entry } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, k, v } from './requests.js'
import { sendSnapshot } from './snapshots.js'

const ONE = 1 as ReplicaId
/** The second initial range, which starts at 'm'. */
const RIGHT = 3 as RangeId
const CHILD = 9 as RangeId
/** Long enough to remove the replicas of absorbed ranges, and to drop their tombstones. */
const CLEANUP_MS = 12_000

function rangeOf(range: RangeId, span: { start: Key; end: Key | null }, generation: number): Descriptor {
  const replicas = [1, 2, 3].map((id) => ({ replica: id as ReplicaId, node: id as never, role: 'voter' as const }))
  return { range, span, generation: generation as Generation, epoch: 0, replicas, nextReplica: 4 as ReplicaId }
}

/** The first data range after it has absorbed everything up to `end`. */
function mergedUpTo(end: Key | null): Descriptor {
  const merged = rangeOf(DATA, { start: DATA_SPAN.start, end }, 5)
  return { ...merged, lastMerge: { range: DATA, generation: merged.generation } }
}

function entryOf(index: number, term: number, command: Command) {
  return { ...entry(index, term), timestamp: command.version, payload: encodeCommands([command]) }
}

async function publish(harness: StoreHarness, ...descriptors: Descriptor[]): Promise<void> {
  const published = entryOf(1, 1, { kind: 'publish', version: v(1), descriptors, nodes: [] })
  harness.receive(2, append(2, 1, [published], { range: META_RANGE, commit: 1 }))
  await harness.runFor(CLEANUP_MS)
}

async function place(harness: StoreHarness, descriptor: Descriptor): Promise<void> {
  harness.receive(2, { type: 'place', replica: ONE, descriptor, nonce: null })
  await harness.runFor(100)
}

async function restart(harness: StoreHarness): Promise<void> {
  harness.crash()
  await harness.start()
}

async function loseIndex(harness: StoreHarness): Promise<void> {
  harness.receive(2, { type: 'removed', range: META_RANGE, replica: ONE, committed: [] })
  await harness.runFor(100)
  expect(harness.store.replica(META_RANGE)).toBeUndefined()
}

async function afterMerge(): Promise<StoreHarness> {
  const harness = await StoreHarness.open({ nodes: 3, splitAt: ['m'] })
  await publish(harness, mergedUpTo(null))
  expect([harness.store.replica(RIGHT), harness.wal.tombstones.size]).toEqual([undefined, 0])
  return harness
}

describe.each<[string, (harness: StoreHarness) => Promise<void>]>([
  ['the meta index is empty', loseIndex],
  ['the meta index is empty after a restart', (harness) => loseIndex(harness).then(() => restart(harness))],
])('once the tombstone of an absorbed range is dropped, and %s', (_, forget) => {
  it('a removed replica never returns after a skipped split, or it could vote twice', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    const child = rangeOf(CHILD, { start: k('m'), end: null }, 2)
    await sendSnapshot(harness, { span: { start: DATA_SPAN.start, end: k('m') }, generation: child.generation })
    await harness.runFor(100)
    await place(harness, child)
    expect(harness.replica(CHILD).id).toBe(ONE)
    await publish(harness, mergedUpTo(null))
    expect(harness.wal.tombstones.size).toBe(0)
    await forget(harness)
    await place(harness, child)
    expect(harness.store.replica(CHILD)).toBeUndefined()
  })

  it('a late invitation gets no nonce', async () => {
    const harness = await afterMerge()
    await forget(harness)
    harness.receive(2, { type: 'invite', descriptor: rangeOf(RIGHT, { start: k('m'), end: null }, 1) })
    await harness.runFor(100)
    expect(harness.messagesTo(2, 'inviteAccepted')).toEqual([])
  })

  it('its split does not recreate it when a snapshot from before that split is replayed', async () => {
    const harness = await afterMerge()
    await forget(harness)
    await sendSnapshot(harness, { span: DATA_SPAN })
    await harness.runFor(100)
    const generation = 1 as Generation
    const split = entryOf(21, 3, {
      kind: 'split',
      version: v(6_000),
      origin: null,
      generation,
      at: k('m'),
      child: RIGHT,
    })
    harness.receive(2, append(2, 3, [split], { previousTerm: 2, commit: 21 }))
    await harness.runFor(100)
    expect([harness.replica(DATA).descriptor.generation, harness.store.replica(RIGHT)]).toEqual([2, undefined])
  })

  it('a restart does not create it as an initial range', async () => {
    const harness = await afterMerge()
    await forget(harness)
    await restart(harness)
    expect(harness.store.replica(RIGHT)).toBeUndefined()
  })

  it('a recovery still learns its id, and the generation of its merge', async () => {
    const harness = await afterMerge()
    await forget(harness)
    const client = new Client()
    const request = {
      kind: 'recover',
      id: 1,
      timeoutMs: 1_000,
      command: { kind: 'inventory', reader: 1, offset: 0 },
    } as const
    await harness.submitAndWait(client, request)
    const { highest } = JSON.parse((client.reply(request) as { page: string }).page) as NodeInventory
    expect(highest).toMatchObject({ range: RIGHT, generation: 5 })
  })
})

describe('a node whose records of the merged spans are corrupt', () => {
  async function restartCorrupt(harness: StoreHarness): Promise<void> {
    harness.crash()
    for (const path of harness.files.paths()) {
      const { buffer, byteOffset, length } = harness.files.contents(path)
      const bytes = Buffer.from(buffer, byteOffset, length)
      for (let at = bytes.indexOf('forgotten'); at >= 0; at = bytes.indexOf('forgotten')) bytes.fill(0xff, at, at + 9)
    }
    await harness.start()
    expect(harness.wal.merges).toEqual({ spans: [], highestForgotten: RIGHT })
  }

  /** Fills the WAL until the segment with the records of the absorbed range is deleted. */
  async function outgrowFirstSegment(harness: StoreHarness): Promise<void> {
    const filler = Array.from({ length: 500 }, () => ({ kind: 'node', ...harness.wal.node }) as const)
    while ([...harness.files.paths()].includes(segmentPath(1))) {
      const onDurable = vi.fn()
      harness.wal.append(filler, onDurable)
      await harness.runWhile(() => onDurable.mock.calls.length === 0)
    }
    await harness.runFor(100)
  }

  it('does not recreate its voter of the absorbed range, even without the meta index', async () => {
    const harness = await afterMerge()
    await loseIndex(harness)
    await outgrowFirstSegment(harness)
    await restartCorrupt(harness)
    expect(harness.wal.tombstones.has(RIGHT)).toBe(false)
    await place(harness, rangeOf(RIGHT, { start: k('m'), end: null }, 1))
    expect(harness.store.replica(RIGHT)?.id).toBeUndefined()
  })

  it('does not create the absorbed range', async () => {
    const harness = await afterMerge()
    await restartCorrupt(harness)
    harness.receive(2, { type: 'invite', descriptor: rangeOf(RIGHT, { start: k('m'), end: null }, 1) })
    await harness.runFor(100)
    expect([harness.store.replica(RIGHT), harness.messagesTo(2, 'inviteAccepted')]).toEqual([undefined, []])
  })

  it('copies them from the meta index again', async () => {
    const harness = await afterMerge()
    await restartCorrupt(harness)
    await harness.runFor(CLEANUP_MS)
    await restart(harness)
    expect([harness.wal.merges.spans.length, harness.wal.tombstones.size]).toEqual([1, 0])
  })
})

it('a range that an absorbed one had split off gets its voter without the tombstone of its parent', async () => {
  const harness = await StoreHarness.open({ nodes: 3, splitAt: ['m'] })
  const child = rangeOf(CHILD, { start: k('t'), end: null }, 2)
  await publish(harness, mergedUpTo(k('t')), child)
  expect([...harness.wal.tombstones.keys()]).toEqual([])
  await restart(harness)
  await place(harness, child)
  expect(harness.replica(CHILD).id).toBe(ONE)
})
