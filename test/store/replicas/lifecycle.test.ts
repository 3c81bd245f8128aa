import { describe, expect, it } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../src/common/base/ids.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { SnapshotOfferMessage } from '../../../src/store/replicas/base/ports.js'
import { placeholderBookkeeping } from '../../../src/store/replicas/node/state/factory.js'
import { ReplicaLifecycle, type ReplicaLifecycleDeps } from '../../../src/store/replicas/node/state/lifecycle.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { corruptionAfterRepair } from '../../../src/store/storage/corruption.js'
import { boundsOf } from '../../../src/store/storage/state/bounds.js'
import { changeLogKey } from '../../../src/store/storage/state/keys.js'
import type { Checkpoint, StateCorruption, StateGap, StateSlice } from '../../../src/store/storage/types.js'
import { k, v } from './requests.js'

const range = 2 as RangeId
const SPAN: Span = { start: k('a'), end: k('z') }
const offer = {
  range,
  index: 9 as LogIndex,
  entryTerm: 2 as Term,
  timestamp: v(50),
  bookkeeping: {
    descriptor: { range, span: SPAN, replicas: [{ replica: 1, node: 1, role: 'voter' }] },
    clock: v(50),
    expiryThreshold: v(0),
    open: [],
    rangeVersion: 1,
    lineage: null,
  },
} as unknown as SnapshotOfferMessage

const staged = { storages: [{ span: SPAN, storage: 7 as StorageId }], stateEpoch: null }

interface FakeOptions {
  readonly range?: number
  readonly storages?: readonly number[]
  readonly isCheckpointed?: boolean
  readonly splitFrom?: number
  readonly span?: Span
  /** The GC and session expiry thresholds. */
  readonly threshold?: number
  readonly clock?: number
}

function bookkeepingOf({ range = 2, splitFrom, threshold = 10, clock = 50 }: FakeOptions) {
  const lineage = splitFrom === undefined ? null : { range: splitFrom, to: v(30), before: null }
  return {
    descriptor: { range },
    clock: v(clock),
    expiryThreshold: v(threshold),
    gcThreshold: v(threshold),
    lineage,
    open: [],
  }
}

function replicaOf(options: FakeOptions = {}) {
  const { storages = [1], isCheckpointed = true, splitFrom, span = SPAN } = options
  const fake = {
    range: (options.range ?? 2) as RangeId,
    id: 1 as ReplicaId,
    storages: storages.map((storage) => ({ span, storage })),
    descriptor: { replicas: [] },
    isCheckpointed,
    lineage: splitFrom === undefined ? null : { range: splitFrom, to: v(1), before: null },
    changeLogs: [options.range ?? 2, ...(splitFrom === undefined ? [] : [splitFrom])],
    durable: null,
    get machine() {
      return { bookkeeping: bookkeepingOf(options) }
    },
    get hasState() {
      return fake.storages.length > 0
    },
    overlaps: () => false,
    syncTicks: () => {},
    mustApplyLogBefore: (_: SnapshotOfferMessage) => false,
    raft: { restore: () => true, configuration: { voters: [1, 2, 3], outgoing: [], learners: [] } },
    install: (state: { storages: { span: Span; storage: number }[] }) => {
      fake.storages = state.storages
    },
    /** The storages in the durable checkpoint. */
    checkpointed: storages,
    get referencedStorages() {
      return [...fake.storages, ...fake.checkpointed.map((storage) => ({ span, storage }))]
    },
    invalidateState: () => {
      fake.storages = []
    },
    invalidatedCheckpoint: () =>
      ({
        storages: fake.checkpointed.map((storage) => ({ span, storage })),
        isInvalidated: true,
      }) as unknown as Checkpoint,
    checkpoint: () =>
      ({
        storages: fake.storages,
        applied: { index: 9 },
        bookkeeping: fake.machine.bookkeeping,
      }) as unknown as Checkpoint,
    beginCheckpointWrite: () => {},
    finishCheckpointWrite: (checkpoint: Checkpoint) => {
      fake.checkpointed = checkpoint.storages.map(({ storage }) => storage)
    },
    remove: () => {
      fake.storages = []
    },
  }
  return fake
}

/** A lifecycle whose ports record all calls in order. The test determines when operations end. */
function createFixture(...fakes: ReturnType<typeof replicaOf>[]) {
  const calls: string[] = []
  const syncs: (() => void)[] = []
  const batches: (() => void)[] = []
  const sent: Checkpoint['storages'][number][] = []
  const gaps: StateGap[] = []
  const replicas = new Map(fakes.map((fake) => [fake.range, fake as unknown as Replica]))
  const options = {
    replicas,
    factory: { uninitialized: () => replicaOf({ storages: [] }) },
    wal: { recovered: new Map(), tombstones: new Map(), vacated: new Map() },
    mayBeForgotten: () => false,
    writer: {
      nextStorage: 8,
      writeTombstone: ({ minReplicaId }: { minReplicaId: number }, done: () => void) => {
        calls.push(`tombstone ${minReplicaId}`)
        batches.push(done)
      },
      writeCheckpoints: ([{ checkpoint }]: [{ checkpoint: Checkpoint }], done: () => void) => {
        const of = checkpoint.storages.map(({ storage }) => storage).join()
        calls.push(`checkpoint of ${of}${checkpoint.isInvalidated ? ', invalidated' : ''}`)
        batches.push(done)
      },
    },
    state: {
      forEachChangeLogRecord: (_: unknown, __: unknown, done: (isIntact: boolean) => void) => done(true),
      dropStorage: (storage: StorageId, { start, end }: Span) =>
        calls.push(
          `drop ${storage}${start === '' && end === null ? '' : ` from ${start.slice(4)} to ${end?.slice(4) ?? 'the end'}`}`,
        ),
      gaps: {
        isEmpty: false,
        markFilled: (slices: readonly StateSlice[], needed: readonly StateSlice[]) => {
          calls.push('filled')
          const corruption = { reason: '', storages: [], changeLogs: [range], gaps: gaps.splice(0) }
          const rest = corruptionAfterRepair(corruption, { filled: slices.map(boundsOf), needed: needed.map(boundsOf) })
          gaps.push(...(rest?.gaps ?? []))
        },
      },
      tryActivateIngested: () => true,
    },
    stateSync: {
      start: (done: () => void) => {
        calls.push('sync')
        syncs.push(done)
      },
    },
    codec: { recordDigest: () => 0, rangeVersion: 1 },
    logger: silentLogger,
    markActive: () => {},
    onStateGone: () => calls.push('gone'),
    onChild: () => calls.push('child'),
    inUse: () => sent,
    onRepairable: () => {},
  } as unknown as ReplicaLifecycleDeps
  const end = (list: (() => void)[]) => {
    for (const done of list.splice(0)) done()
  }
  const lifecycle = new ReplicaLifecycle(options)
  lifecycle.deleteOrphanedData()
  return { lifecycle, replicas, sent, gaps, calls, synced: () => end(syncs), durable: () => end(batches) }
}

describe('a replica that is removed', () => {
  it('writes its tombstone after a state sync, and its storage is deleted after the tombstone', () => {
    const replica = replicaOf()
    const { lifecycle, calls, synced, durable, replicas } = createFixture(replica)
    lifecycle.remove(replica as unknown as Replica)
    expect([calls, replicas.size]).toEqual([['gone', 'sync'], 0])
    synced()
    expect(calls.slice(2)).toEqual(['tombstone 2'])
    durable()
    expect(calls.slice(3)).toEqual(['drop 1'])
    expect(lifecycle.minReplicaId(range)).toBe(2)
  })

  it('only deletes its own part of a storage that it shares with the other half of a split', () => {
    const replica = replicaOf({ span: { start: k('a'), end: k('m') } })
    const child = replicaOf({ range: 3, span: { start: k('m'), end: k('z') } })
    const { lifecycle, calls, synced, durable } = createFixture(replica, child)
    lifecycle.remove(replica as unknown as Replica)
    synced()
    durable()
    expect(calls.slice(3)).toEqual(['drop 1 from a to m'])
    lifecycle.remove(child as unknown as Replica)
    synced()
    durable()
    expect(calls.slice(-1)).toEqual(['drop 1'])
  })
})

describe.each([
  ['a merge', 'onAbsorbed'],
  ['a recovery', 'add'],
] as const)('a storage id from %s that no cleanup has seen yet', (_, event) => {
  it.each([
    { when: 'the replica merges', next: { storages: [6] }, dropped: ['drop 5'] },
    {
      when: 'a split creates no child on this node',
      next: { storages: [5], span: { start: k('a'), end: k('m') } },
      dropped: ['drop 5 from m to z'],
    },
    { when: 'the replica keeps it', next: { storages: [5] }, dropped: [] },
  ])('loses exactly its unreferenced records if $when', ({ next, dropped }) => {
    const { lifecycle, replicas, calls } = createFixture()
    const span = { start: k('a'), end: k('z') }
    lifecycle[event](replicaOf({ storages: [5], span }) as unknown as Replica)
    replicas.set(range, replicaOf({ span, ...next }) as unknown as Replica)
    lifecycle.deleteOrphanedData()
    expect(calls).toEqual(dropped)
  })
})

describe('an installed snapshot', () => {
  function installing(...others: ReturnType<typeof replicaOf>[]) {
    const replica = replicaOf()
    const all = createFixture(replica, ...others)
    const installed: boolean[] = []
    all.lifecycle.install(replica as unknown as Replica, offer, staged, (done) => installed.push(done))
    const switched = () =>
      all.lifecycle.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    return { ...all, replica, installed, switched }
  }

  it('takes effect after a state sync, in the batch of the Ready with the restore; the old state is deleted afterwards', () => {
    const { calls, synced, switched, durable, installed } = installing()
    expect(calls).toEqual(['sync'])
    synced()
    expect(calls.slice(1)).toEqual(['gone'])
    switched()
    expect(calls.slice(2)).toEqual(['checkpoint of 7'])
    expect(installed).toEqual([])
    durable()
    expect(calls.slice(3)).toEqual(['filled', 'drop 1'])
    expect(installed).toEqual([true])
  })

  it('waits until every range split from this one has a checkpoint', () => {
    const child = replicaOf({ range: 3, isCheckpointed: false, splitFrom: 2 })
    const { calls, synced, replica } = installing(child)
    synced()
    expect(calls).toEqual(['sync', 'sync'])
    expect(replica.storages[0]!.storage).toBe(1)
    child.isCheckpointed = true
    synced()
    expect(replica.storages[0]!.storage).toBe(7)
  })

  it('is rejected without effect if the replica is removed, has entries to apply, overlaps another, or has caught up', () => {
    const gone = installing()
    gone.replicas.clear()
    gone.synced()
    const overlapped = installing({ ...replicaOf({ range: 3 }), hasState: true, overlaps: () => true })
    overlapped.synced()
    const stale = installing()
    stale.replica.raft.restore = () => false
    stale.synced()
    const ahead = installing()
    ahead.replica.mustApplyLogBefore = (of) => of === offer
    ahead.synced()
    for (const each of [gone, overlapped, stale, ahead]) {
      expect([each.installed, each.calls, each.replica.storages[0]!.storage]).toEqual([[false], ['sync'], 1])
    }
  })

  it('whose replica is removed before the switch is written is reported as failed', () => {
    const { lifecycle, replica, synced, installed } = installing()
    synced()
    lifecycle.remove(replica as unknown as Replica)
    expect(installed).toEqual([false])
  })
})

describe('a corrupt state', () => {
  it('is kept until another one has replaced it', () => {
    const replica = replicaOf()
    const { lifecycle, calls, synced, durable } = createFixture(replica)
    lifecycle.quarantine(replica as unknown as Replica, 'injected by the test')
    lifecycle.quarantine(replica as unknown as Replica, 'again')
    expect(calls).toEqual(['gone', 'checkpoint of 1, invalidated'])
    durable()
    lifecycle.deleteOrphanedData()
    lifecycle.install(replica as unknown as Replica, offer, staged, () => {})
    synced()
    lifecycle.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    lifecycle.deleteOrphanedData()
    expect(calls.slice(2)).toEqual(['sync', 'checkpoint of 7'])
    durable()
    expect(calls.slice(4)).toEqual(['filled', 'drop 1'])
  })

  it('is invalidated in the WAL only once its child ranges have checkpoints', () => {
    const [parent, child] = [replicaOf(), replicaOf({ range: 3, isCheckpointed: false, splitFrom: 2 })]
    const { lifecycle, calls, synced } = createFixture(parent, child)
    lifecycle.quarantine(parent as unknown as Replica, 'injected by the test')
    expect([parent.hasState, calls]).toEqual([false, ['gone', 'sync']])
    child.isCheckpointed = true
    synced()
    expect(calls.slice(2)).toEqual(['checkpoint of 1, invalidated'])
  })

  it("keeps the change log gaps that a child needs and the parent's snapshot did not fill", () => {
    const parent = replicaOf({ threshold: 20 })
    const child = replicaOf({ range: 3, storages: [2], splitFrom: 2, threshold: 10 })
    const { lifecycle, gaps, synced, durable } = createFixture(parent, child)
    const at = (version: number) => changeLogKey(range, version)
    gaps.push({ from: at(15), to: at(25), upTo: v(60) })
    lifecycle.quarantine(parent as unknown as Replica, 'its change log is corrupt')
    lifecycle.quarantine(child as unknown as Replica, 'the change log of its parent is corrupt', { isRepairable: true })
    lifecycle.install(parent as unknown as Replica, offer, staged, () => {})
    synced()
    lifecycle.persistSwitch(parent as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    durable()
    expect(gaps).toEqual([{ from: at(15), to: at(20), upTo: v(60) }])
  })

  it('has no change log gap for entries applied while its snapshot becomes durable', () => {
    const options = { clock: 50 }
    const replica = replicaOf(options)
    const { lifecycle, gaps, synced, durable } = createFixture(replica)
    gaps.push({ from: changeLogKey(range, 15), to: changeLogKey(range, 70), upTo: v(70) })
    lifecycle.quarantine(replica as unknown as Replica, 'its change log is corrupt')
    lifecycle.install(replica as unknown as Replica, offer, staged, () => {})
    synced()
    lifecycle.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    options.clock = 60
    durable()
    expect(gaps).toEqual([])
  })

  it('is not invalidated if a snapshot has replaced it meanwhile', () => {
    const [parent, child] = [replicaOf(), replicaOf({ range: 3, isCheckpointed: false, splitFrom: 2 })]
    const { lifecycle, calls, synced } = createFixture(parent, child)
    lifecycle.quarantine(parent as unknown as Replica, 'injected by the test')
    child.isCheckpointed = true
    parent.storages = [{ span: SPAN, storage: 7 }]
    synced()
    expect(calls).toEqual(['gone', 'sync'])
  })

  it('affects replicas with the corrupt storage id, and those whose range or ancestor has the corrupt change log', () => {
    const all = [
      replicaOf(),
      replicaOf({ range: 3, storages: [2] }),
      replicaOf({ range: 4, storages: [3], splitFrom: 9 }),
    ]
    const { lifecycle } = createFixture(...all)
    lifecycle.onCorruption({ reason: '', storages: [1 as StorageId], changeLogs: [9 as RangeId], gaps: [] })
    expect(all.map(({ hasState }) => hasState)).toEqual([false, true, false])
  })
})

describe('a snapshot found to be corrupt before its installation', () => {
  const isInstalled = (storage: number, corruption: Pick<StateCorruption, 'storages' | 'changeLogs'>): boolean => {
    const replica = replicaOf({ storages: [] })
    const { lifecycle, synced } = createFixture(replica)
    const installed: boolean[] = []
    lifecycle.onCorruption({ reason: '', ...corruption, gaps: [] })
    const target = { ...staged, storages: [{ span: SPAN, storage: storage as StorageId }] }
    lifecycle.install(replica as unknown as Replica, offer, target, (done) => installed.push(done))
    synced()
    expect(installed).toEqual(replica.hasState ? [] : [false])
    return replica.hasState
  }

  it('is never installed, as corruption is reported only once', () => {
    expect(isInstalled(7, { storages: [7 as StorageId], changeLogs: [] })).toBe(false)
    expect(isInstalled(7, { storages: [], changeLogs: [range] })).toBe(false)
  })

  it('is installed if the change log corruption predates it, because it rewrote those records', () => {
    expect(isInstalled(8, { storages: [], changeLogs: [range] })).toBe(true)
  })
})

describe('a new replica', () => {
  it('is created only after a durable tombstone for older ids', () => {
    const { lifecycle, replicas, calls, durable } = createFixture()
    lifecycle.create(placeholderBookkeeping(range).descriptor, 4 as ReplicaId)
    expect([calls, replicas.size, lifecycle.minReplicaId(range)]).toEqual([['tombstone 4'], 0, 4])
    durable()
    expect(replicas.size).toBe(1)
    expect(() => lifecycle.create(placeholderBookkeeping(range).descriptor, 3 as ReplicaId)).toThrow(
      'removed replica id',
    )
  })
})
