import { describe, expect, it } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Generation, LogIndex, RangeId, ReplicaId, Term } from '../../../src/common/base/ids.js'
import { SkippedSplits } from '../../../src/store/replicas/background/membership/skipped-splits.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { vacatedBy, vacatedByRemoval } from '../../../src/store/replicas/replica/vacated.js'
import type { RecoveredRange, VacatedSpan } from '../../../src/store/storage/types.js'
import { append, heartbeat, preVote, vote } from './followers.js'
import { StoreHarness } from './harness.js'
import { DATA, k } from './requests.js'
import { sendSnapshot } from './snapshots.js'

const ONE = 1 as ReplicaId
const TWO = 2 as ReplicaId
const CHILD = 9 as RangeId

function descriptorOf(options: {
  start: string
  end: string | null
  generation: number
  replicas?: number[]
}): Descriptor {
  const { start, end, generation, replicas = [1, 2, 3] } = options
  return {
    range: CHILD,
    span: { start: k(start), end: end === null ? null : k(end) },
    generation: generation as Generation,
    epoch: 0,
    replicas: replicas.map((id) => ({ replica: id as ReplicaId, node: id as never, role: 'voter' })),
    nextReplica: 9 as ReplicaId,
  }
}

describe('the span vacated by a snapshot', () => {
  const before = descriptorOf({ start: 'a', end: null, generation: 3 })
  const after = descriptorOf({ start: 'a', end: 'm', generation: 4 })

  it('is the one that the replica had as a member; a state older than its own id proves nothing', () => {
    expect(vacatedBy(ONE, { before, after })).toEqual({ span: before.span, generation: 3 })
    expect(vacatedBy(4 as ReplicaId, { before, after })).toBeNull()
  })

  it('is none if the span has not changed', () => {
    expect(vacatedBy(ONE, { before, after: { ...before, epoch: 7 } })).toBeNull()
  })
})

it("a child's voter is created if the removed parent replica was a member and the child never existed on this node", () => {
  const child = descriptorOf({ start: 'm', end: 'z', generation: 4 })
  const creates = ({ id = 1, generation = 3, lowest = 0 }) => {
    const descriptor = descriptorOf({ start: 'a', end: null, generation })
    const vacated = vacatedByRemoval({ id: id as ReplicaId, descriptor, vacated: null })
    const wal = { recovered: new Map(), vacated: new Map(vacated === null ? [] : [[DATA, vacated]]) }
    const skipped = new SkippedSplits({ replicas: new Map(), wal, minReplicaId: () => lowest as ReplicaId })
    return skipped.mayHaveCreated(CHILD) && skipped.wasCreatedBySkippedSplit(child, TWO)
  }
  expect([{}, { id: 4 }, { generation: 4 }, { lowest: 3 }].map(creates)).toEqual([true, false, false, false])
})

describe('a range was created by a split that this node skipped', () => {
  const vacated = { span: { start: k('a'), end: null }, generation: 3 as Generation }
  const child = descriptorOf({ start: 'm', end: 'z', generation: 4 })

  function skippedBy(options: { vacated?: VacatedSpan | null; end?: string; knows?: RangeId; lowest?: number }) {
    const { end = 'm' } = options
    const parent = { range: DATA, vacated: options.vacated === undefined ? vacated : options.vacated }
    const descriptor = descriptorOf({ start: 'a', end, generation: 5 })
    const known = options.knows === undefined ? [] : [[options.knows, {} as RecoveredRange] as const]
    return new SkippedSplits({
      replicas: new Map([[DATA, { ...parent, descriptor } as unknown as Replica]]),
      wal: { recovered: new Map(known), vacated: new Map() },
      minReplicaId: () => (options.lowest ?? 0) as ReplicaId,
    })
  }

  it('if it is within a span vacated by a snapshot, with a higher generation', () => {
    const skipped = skippedBy({})
    expect([skipped.mayHaveCreated(CHILD), skipped.wasCreatedBySkippedSplit(child)]).toEqual([true, true])
    expect(skipped.wasCreatedBySkippedSplit({ ...child, generation: 3 as Generation })).toBe(false)
    expect(
      skippedBy({ vacated: { ...vacated, span: { start: k('a'), end: k('m') } } }).wasCreatedBySkippedSplit(child),
    ).toBe(false)
  })

  it('but not while the parent has the keys, or without such a snapshot', () => {
    expect(skippedBy({ end: 'n' }).wasCreatedBySkippedSplit(child)).toBe(false)
    const none = skippedBy({ vacated: null })
    expect([none.mayHaveCreated(CHILD), none.wasCreatedBySkippedSplit(child)]).toEqual([false, false])
  })

  it.each([
    ['exists on this node', { range: DATA }],
    ['has anything in the WAL, even just a vote', { knows: CHILD }],
    ['left a tombstone', { lowest: 1 }],
  ])('but not if a replica of it %s', (_, options: { range?: RangeId; knows?: RangeId; lowest?: number }) => {
    const { range = CHILD } = options
    const skipped = skippedBy(options)
    expect([skipped.mayHaveCreated(range), skipped.wasCreatedBySkippedSplit({ ...child, range })]).toEqual([
      false,
      false,
    ])
  })
})

/** Node 1 after a snapshot of the data range has skipped a split: [m, ...) belongs to the child now. */
async function afterSkippedSplit(): Promise<StoreHarness> {
  const harness = await StoreHarness.open({ nodes: 3 })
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
