import { describe, expect, it, vi } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, LogIndex, RangeId, ReplicaId, Term } from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { encodeCommands } from '../../../src/store/storage/codec/entry.js'
import { append, entry, heartbeat, preVote, vote } from './followers.js'
import { StoreHarness } from './harness.js'
import { DATA, k, v } from './requests.js'
import { sendSnapshot } from './snapshots.js'

const ONE = 1 as ReplicaId
const TWO = 2 as ReplicaId
const CHILD = 9 as RangeId

function descriptorOf(options: { start: string; end: string | null; generation: number }): Descriptor {
  const { start, end, generation } = options
  return {
    range: CHILD,
    span: { start: k(start), end: end === null ? null : k(end) },
    generation: generation as Generation,
    epoch: 0,
    replicas: [1, 2, 3].map((id) => ({ replica: id as ReplicaId, node: id as never, role: 'voter' })),
    nextReplica: 9 as ReplicaId,
  }
}

/** Node 1 after a snapshot of the data range has skipped a split: [m, ...) belongs to the child now. */
async function afterSkippedSplit({ hasRejoined = false } = {}): Promise<StoreHarness> {
  const harness = await StoreHarness.open({ nodes: 3, hasRejoined })
  const { span } = harness.replica(DATA).descriptor
  await sendSnapshot(harness, { span: { ...span, end: k('m') }, generation: 2 as Generation })
  await harness.runWhile(() => harness.messagesTo(2, 'snapshotPull').length < 2)
  return harness
}

/** Node 2 sends the child's descriptor, which lists replica 1 on this node. */
function place(harness: StoreHarness): void {
  const descriptor = descriptorOf({ start: 'm', end: null, generation: 2 })
  harness.receive(2, { type: 'place', replica: ONE, descriptor, nonce: null })
}

async function placed(): Promise<StoreHarness> {
  const harness = await afterSkippedSplit()
  place(harness)
  await harness.runWhile(() => harness.store.replica(CHILD) === undefined)
  return harness
}

const of = { range: CHILD }
/** Time until a replica that has just started may vote. */
const VOTE_DELAY_MS = 600

describe('the voter of a range that a skipped split has created', () => {
  it('is reported as missing to a candidate and created on the first request, even after a restart', async () => {
    const harness = await afterSkippedSplit()
    harness.receive(2, preVote(2, 1, of))
    await harness.runFor(5)
    expect(harness.messagesTo(2, 'absent')).toEqual([{ type: 'absent', range: CHILD, replica: ONE }])
    harness.crash()
    await harness.start()
    place(harness)
    await harness.runWhile(() => harness.store.replica(CHILD) === undefined)
    expect(harness.replica(CHILD)).toMatchObject({ id: ONE, hasState: false })
    expect(harness.messagesTo(2, 'vacant')).toEqual([])
  })

  it.each([
    ['before the split', () => StoreHarness.open({ nodes: 3 })],
    ['after the snapshot', afterSkippedSplit],
  ])('is created after a restart, if its parent was removed here %s', async (_, open) => {
    const harness = await open()
    harness.receive(2, { type: 'removed', range: DATA, replica: ONE, committed: [] })
    await harness.runWhile(() => harness.store.replica(DATA) !== undefined)
    await harness.runFor(100)
    harness.crash()
    await harness.start()
    place(harness)
    await harness.runFor(100)
    expect([harness.store.replica(CHILD)?.id, harness.messagesTo(2, 'vacant')]).toEqual([ONE, []])
  })

  it('does not vote for one election timeout, and then votes without a state', async () => {
    const harness = await placed()
    harness.receive(2, vote(2, 1, of))
    await harness.runFor(400)
    expect(harness.messagesTo(2, 'voteReply')).toEqual([])
    await harness.runFor(VOTE_DELAY_MS)
    harness.receive(2, vote(2, 1, { ...of, lastIndex: 7 as LogIndex, lastTerm: 1 as Term }))
    await harness.runFor(20)
    expect(harness.messagesTo(2, 'voteReply')).toMatchObject([{ range: CHILD, granted: true, term: 1 }])
  })

  it('acknowledges nothing before it has a state, and requests one', async () => {
    const harness = await placed()
    harness.receive(2, append(2, 1, [], of), heartbeat(2, 1, CHILD))
    await harness.runFor(20)
    expect(harness.messagesTo(2, 'appendAccepted').filter((each) => 'range' in each && each.range === CHILD)).toEqual(
      [],
    )
    expect(harness.messagesTo(2, 'appendRejected')).toMatchObject([{ range: CHILD, needsSnapshot: true }])
    expect(harness.messagesTo(2, 'heartbeatReply').at(-1)).toMatchObject({ range: CHILD, needsSnapshot: true })
  })

  it('still has its vote after a crash before its snapshot arrived', async () => {
    const harness = await placed()
    await harness.runFor(VOTE_DELAY_MS)
    harness.receive(2, vote(2, 4, of))
    await harness.runFor(20)
    harness.crash()
    await harness.start()
    expect(harness.replica(CHILD)).toMatchObject({ id: ONE, hasState: false })
    await harness.runFor(VOTE_DELAY_MS)
    harness.receive(3, vote(3, 4, of))
    harness.receive(3, vote(3, 5, of))
    await harness.runFor(20)
    expect(harness.messagesTo(3, 'voteReply')).toMatchObject([
      { term: 4, granted: false },
      { term: 5, granted: true },
    ])
  })

  it('is not created again after its removal, however often it is requested', async () => {
    const harness = await placed()
    harness.receive(2, { type: 'removed', range: CHILD, replica: ONE, committed: [] })
    await harness.runWhile(() => harness.store.replica(CHILD) !== undefined)
    for (const restarted of [false, true]) {
      if (restarted) {
        await harness.runFor(100)
        harness.crash()
        await harness.start()
      }
      harness.receive(2, preVote(2, 1, of), { ...heartbeat(2, 1, CHILD), to: TWO })
      place(harness)
      await harness.runFor(50)
      expect(harness.store.replica(CHILD)).toBeUndefined()
    }
    expect(harness.failures).toEqual([])
  })
})

describe('a node that has had an earlier WAL', () => {
  it.each([
    { range: 'any range while it has no watermark', watermark: null, answer: 'asks for a new id' },
    { range: 'a range below its watermark', watermark: CHILD + 1, answer: 'asks for a new id' },
    { range: 'a range above its watermark', watermark: CHILD - 1, answer: 'creates its voter' },
  ])('$answer in $range', async ({ watermark, answer }) => {
    const harness = await afterSkippedSplit({ hasRejoined: true })
    for (let beat = 0; beat < 10; beat++) {
      harness.receive(2, heartbeat(2, 1, META_RANGE))
      await harness.runFor(100)
    }
    const { request } = harness.messagesTo(2, 'allocate')[0] as { request: number }
    harness.receive(2, { type: 'allocated', request, first: watermark })
    await harness.runFor(100)
    harness.crash()
    await harness.start()
    place(harness)
    await harness.runFor(100)
    const outcome = [harness.store.replica(CHILD)?.id, harness.messagesTo(2, 'vacant').length]
    expect(outcome).toEqual(answer === 'creates its voter' ? [ONE, 0] : [undefined, 1])
  })
})

describe('a parent and its child do not wait for each other', () => {
  it('the empty voter of a child does not block that of a parent which has yet to apply the split', async () => {
    const harness = await afterSkippedSplit()
    const grandchild = { ...descriptorOf({ start: 't', end: null, generation: 3 }), range: 10 as RangeId }
    harness.receive(3, { type: 'place', replica: ONE, descriptor: grandchild, nonce: null })
    await harness.runFor(100)
    place(harness)
    await harness.runFor(100)
    expect([CHILD, grandchild.range].map((range) => harness.store.replica(range)?.id)).toEqual([ONE, ONE])
  })

  it.each([
    ['applies a split when its child makes contact', CHILD, 2],
    ['does not apply a split when another range makes contact', 10 as RangeId, 1],
  ])('a parent without a quorum %s', async (_, child, generationAfter) => {
    const harness = await StoreHarness.open({ nodes: 3 })
    const { generation } = harness.replica(DATA).descriptor
    const payload = encodeCommands([{ kind: 'split', version: v(1), origin: null, generation, at: k('m'), child }])
    harness.receive(2, append(2, 1, [{ ...entry(1, 1), timestamp: v(1), payload }], { commit: 0 }))
    await harness.runFor(100)
    place(harness)
    await harness.runFor(100)
    expect(harness.replica(DATA).descriptor.generation).toBe(generationAfter)
  })
})

it('a split does not create a child whose empty voter is being written to the WAL', async () => {
  const harness = await StoreHarness.open({ nodes: 3 })
  const parent = harness.replica(DATA)
  const { generation } = parent.descriptor
  const payload = encodeCommands([{ kind: 'split', version: v(1), origin: null, generation, at: k('m'), child: CHILD }])
  const entries = [{ ...entry(1, 1), timestamp: v(1), payload }]
  harness.receive(2, append(2, 1, entries, { commit: 0 }))
  await harness.runFor(100)
  harness.walGate.close()
  // This stands for a parent that has yet to apply the merge which gives it the child's keys.
  const overlaps = vi.spyOn(parent, 'overlaps').mockReturnValue(false)
  place(harness)
  await harness.runFor(5)
  overlaps.mockRestore()
  harness.receive(2, append(2, 1, entries, { commit: 1 }))
  await harness.runFor(100)
  expect(parent.descriptor.generation).toBe(generation + 1)
  harness.walGate.open()
  await harness.runFor(100)
  // With a state, it would acknowledge entries, although a restart restores it from the checkpoint without one.
  expect(harness.replica(CHILD).hasState).toBe(false)
  expect(harness.failures).toEqual([])
})
