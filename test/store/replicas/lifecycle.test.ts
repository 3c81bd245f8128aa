import { describe, expect, it } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../src/common/base/ids.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { SnapshotOfferMessage } from '../../../src/store/replicas/ports.js'
import type { Replica } from '../../../src/store/replicas/replica.js'
import { ReplicaLifecycle, type ReplicaLifecycleDeps } from '../../../src/store/replicas/state/lifecycle.js'
import { corruptionAfterRepair } from '../../../src/store/storage/corruption.js'
import { boundsOf } from '../../../src/store/storage/state/bounds.js'
import { changeLogKey } from '../../../src/store/storage/state/keys.js'
import type { Checkpoint, StateGap, StateCorruption, StateSlice } from '../../../src/store/storage/types.js'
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
    sessionFloor: v(0),
    rangeVersion: 1,
    lineage: null,
  },
} as unknown as SnapshotOfferMessage

const staged = { storages: [{ span: SPAN, storage: 7 as StorageId }], stateEpoch: null }

interface FakeParts {
  readonly range?: number
  readonly storages?: readonly number[]
  readonly isCheckpointed?: boolean
  readonly cutFrom?: number
  readonly span?: Span
  /** What it needs of journals begins here. */
  readonly floor?: number
  readonly clock?: number
}

function bookkeepingOf({ range = 2, cutFrom, floor = 10, clock = 50 }: FakeParts) {
  const lineage = cutFrom === undefined ? null : { range: cutFrom, to: v(30), before: null }
  return { descriptor: { range }, clock: v(clock), sessionFloor: v(floor), collectionFloor: v(floor), lineage }
}

function replicaOf(parts: FakeParts = {}) {
  const { storages = [1], isCheckpointed = true, cutFrom, span = SPAN } = parts
  const fake = {
    range: (parts.range ?? 2) as RangeId,
    id: 1 as ReplicaId,
    storages: storages.map((storage) => ({ span, storage })),
    descriptor: { replicas: [] },
    isCheckpointed,
    lineage: cutFrom === undefined ? null : { range: cutFrom, to: v(1), before: null },
    journals: [parts.range ?? 2, ...(cutFrom === undefined ? [] : [cutFrom])],
    durable: null,
    get machine() {
      return { bookkeeping: bookkeepingOf(parts) }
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
    /** The storages that a start would find. */
    named: storages,
    get held() {
      return [...fake.storages, ...fake.named.map((storage) => ({ span, storage }))]
    },
    invalidateState: () => {
      fake.storages = []
    },
    invalidatedCheckpoint: () =>
      ({ storages: fake.named.map((storage) => ({ span, storage })), isInvalidated: true }) as unknown as Checkpoint,
    checkpoint: () =>
      ({
        storages: fake.storages,
        applied: { index: 9 },
        bookkeeping: fake.machine.bookkeeping,
      }) as unknown as Checkpoint,
    beginCheckpointWrite: () => {},
    finishCheckpointWrite: (checkpoint: Checkpoint) => {
      fake.named = checkpoint.storages.map(({ storage }) => storage)
    },
    remove: () => {
      fake.storages = []
    },
  }
  return fake
}

/** A lifecycle whose ports record all calls in order. The test determines when operations end. */
function lifecycle(...fakes: ReturnType<typeof replicaOf>[]) {
  const told: string[] = []
  const syncs: (() => void)[] = []
  const batches: (() => void)[] = []
  const sent: Checkpoint['storages'][number][] = []
  const gaps: StateGap[] = []
  const replicas = new Map(fakes.map((fake) => [fake.range, fake as unknown as Replica]))
  const parts = {
    replicas,
    factory: { empty: () => replicaOf({ storages: [] }) },
    log: { recovered: new Map(), tombstones: new Map() },
    writer: {
      nextStorage: 8,
      tombstone: ({ lowest }: { lowest: number }, done: () => void) => {
        told.push(`tombstone ${lowest}`)
        batches.push(done)
      },
      checkpoints: ([{ checkpoint }]: [{ checkpoint: Checkpoint }], done: () => void) => {
        const of = checkpoint.storages.map(({ storage }) => storage).join()
        told.push(`checkpoint of ${of}${checkpoint.isInvalidated ? ', given up' : ''}`)
        batches.push(done)
      },
    },
    state: {
      forEachChangeLogRecord: (_: unknown, __: unknown, done: (whole: boolean) => void) => done(true),
      dropStorage: (storage: StorageId, { start, end }: Span) =>
        told.push(
          `drop ${storage}${start === '' && end === null ? '' : ` from ${start.slice(4)} to ${end?.slice(4) ?? 'the end'}`}`,
        ),
      gaps: {
        isEmpty: false,
        markFilled: (pieces: readonly StateSlice[], needed: readonly StateSlice[]) => {
          told.push('filled')
          const damage = { reason: '', storages: [], changeLogs: [range], gaps: gaps.splice(0) }
          const rest = corruptionAfterRepair(damage, { filled: pieces.map(boundsOf), needed: needed.map(boundsOf) })
          gaps.push(...(rest?.gaps ?? []))
        },
      },
      tryActivateIngested: () => true,
    },
    stateSync: {
      start: (done: () => void) => {
        told.push('sync')
        syncs.push(done)
      },
    },
    codec: { recordDigest: () => 0, rangeVersion: 1 },
    logger: silentLogger,
    markActive: () => {},
    onStateGone: () => told.push('gone'),
    onChild: () => told.push('child'),
    inUse: () => sent,
    onRepairable: () => {},
  } as unknown as ReplicaLifecycleDeps
  const end = (list: (() => void)[]) => {
    for (const done of list.splice(0)) done()
  }
  const life = new ReplicaLifecycle(parts)
  life.deleteOrphanedData()
  return { life, replicas, sent, gaps, told, synced: () => end(syncs), durable: () => end(batches) }
}

describe('a replica that is removed', () => {
  it('writes its tombstone after a state sync, and its storage is deleted after the tombstone', () => {
    const replica = replicaOf()
    const { life, told, synced, durable, replicas } = lifecycle(replica)
    life.remove(replica as unknown as Replica)
    expect([told, replicas.size]).toEqual([['gone', 'sync'], 0])
    synced()
    expect(told.slice(2)).toEqual(['tombstone 2'])
    durable()
    expect(told.slice(3)).toEqual(['drop 1'])
    expect(life.minReplicaId(range)).toBe(2)
  })

  it('only deletes its own part of a storage that it shares with the other half of a split', () => {
    const replica = replicaOf({ span: { start: k('a'), end: k('m') } })
    const child = replicaOf({ range: 3, span: { start: k('m'), end: k('z') } })
    const { life, told, synced, durable } = lifecycle(replica, child)
    life.remove(replica as unknown as Replica)
    synced()
    durable()
    expect(told.slice(3)).toEqual(['drop 1 from a to m'])
    life.remove(child as unknown as Replica)
    synced()
    durable()
    expect(told.slice(-1)).toEqual(['drop 1'])
  })
})

describe('an installed snapshot', () => {
  function installing(...others: ReturnType<typeof replicaOf>[]) {
    const replica = replicaOf()
    const all = lifecycle(replica, ...others)
    const installed: boolean[] = []
    all.life.install(replica as unknown as Replica, offer, staged, (done) => installed.push(done))
    const switched = () =>
      all.life.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    return { ...all, replica, installed, switched }
  }

  it('takes effect after a state sync, in the batch of the Ready with the restore; the old state is deleted afterwards', () => {
    const { told, synced, switched, durable, installed } = installing()
    expect(told).toEqual(['sync'])
    synced()
    expect(told.slice(1)).toEqual(['gone'])
    switched()
    expect(told.slice(2)).toEqual(['checkpoint of 7'])
    expect(installed).toEqual([])
    durable()
    expect(told.slice(3)).toEqual(['filled', 'drop 1'])
    expect(installed).toEqual([true])
  })

  it('waits until every range split from this one has a checkpoint', () => {
    const child = replicaOf({ range: 3, isCheckpointed: false, cutFrom: 2 })
    const { told, synced, replica } = installing(child)
    synced()
    expect(told).toEqual(['sync', 'sync'])
    expect(replica.storages[0]!.storage).toBe(1)
    child.isCheckpointed = true
    synced()
    expect(replica.storages[0]!.storage).toBe(7)
  })

  it('is refused without any change if the replica is gone, has its own log to apply, overlaps another one, or is as far', () => {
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
      expect([each.installed, each.told, each.replica.storages[0]!.storage]).toEqual([[false], ['sync'], 1])
    }
  })

  it('whose replica is removed before the switch is written is reported as failed', () => {
    const { life, replica, synced, installed } = installing()
    synced()
    life.remove(replica as unknown as Replica)
    expect(installed).toEqual([false])
  })
})

describe('a damaged state', () => {
  it('is kept until another one has replaced it', () => {
    const replica = replicaOf()
    const { life, told, synced, durable } = lifecycle(replica)
    life.quarantine(replica as unknown as Replica, 'a test says so')
    life.quarantine(replica as unknown as Replica, 'again')
    expect(told).toEqual(['gone', 'checkpoint of 1, given up'])
    durable()
    life.deleteOrphanedData()
    life.install(replica as unknown as Replica, offer, staged, () => {})
    synced()
    life.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    life.deleteOrphanedData()
    expect(told.slice(2)).toEqual(['sync', 'checkpoint of 7'])
    durable()
    expect(told.slice(4)).toEqual(['filled', 'drop 1'])
  })

  it('is given up only when ranges split from it have a checkpoint, as replay could not recreate them later', () => {
    const [parent, child] = [replicaOf(), replicaOf({ range: 3, isCheckpointed: false, cutFrom: 2 })]
    const { life, told, synced } = lifecycle(parent, child)
    life.quarantine(parent as unknown as Replica, 'a test says so')
    expect([parent.hasState, told]).toEqual([false, ['gone', 'sync']])
    child.isCheckpointed = true
    synced()
    expect(told.slice(2)).toEqual(['checkpoint of 1, given up'])
  })

  it('lacks the part of its journals that a snapshot of the range that it was split from did not bring', () => {
    const parent = replicaOf({ floor: 20 })
    const child = replicaOf({ range: 3, storages: [2], cutFrom: 2, floor: 10 })
    const { life, gaps, synced, durable } = lifecycle(parent, child)
    const at = (version: number) => changeLogKey(range, version)
    gaps.push({ from: at(15), to: at(25), upTo: v(60) })
    life.quarantine(parent as unknown as Replica, 'its journal is damaged')
    life.quarantine(child as unknown as Replica, 'the journal of its parent is damaged', { isRepairable: true })
    life.install(parent as unknown as Replica, offer, staged, () => {})
    synced()
    life.persistSwitch(parent as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    durable()
    expect(gaps).toEqual([{ from: at(15), to: at(20), upTo: v(60) }])
  })

  it('does not lack the journal of what it applies while its snapshot becomes durable', () => {
    const parts = { clock: 50 }
    const replica = replicaOf(parts)
    const { life, gaps, synced, durable } = lifecycle(replica)
    gaps.push({ from: changeLogKey(range, 15), to: changeLogKey(range, 70), upTo: v(70) })
    life.quarantine(replica as unknown as Replica, 'its journal is damaged')
    life.install(replica as unknown as Replica, offer, staged, () => {})
    synced()
    life.persistSwitch(replica as unknown as Replica, { index: offer.index, term: offer.entryTerm })
    parts.clock = 60
    durable()
    expect(gaps).toEqual([])
  })

  it('is not given up if a snapshot has replaced it meanwhile', () => {
    const [parent, child] = [replicaOf(), replicaOf({ range: 3, isCheckpointed: false, cutFrom: 2 })]
    const { life, told, synced } = lifecycle(parent, child)
    life.quarantine(parent as unknown as Replica, 'a test says so')
    child.isCheckpointed = true
    parent.storages = [{ span: SPAN, storage: 7 }]
    synced()
    expect(told).toEqual(['gone', 'sync'])
  })

  it('affects replicas with the damaged storage id, and those whose range or ancestor has the damaged journal', () => {
    const all = [
      replicaOf(),
      replicaOf({ range: 3, storages: [2] }),
      replicaOf({ range: 4, storages: [3], cutFrom: 9 }),
    ]
    const { life } = lifecycle(...all)
    life.onCorruption({ reason: '', storages: [1 as StorageId], changeLogs: [9 as RangeId], gaps: [] })
    expect(all.map(({ hasState }) => hasState)).toEqual([false, true, false])
  })
})

describe('a snapshot found to be damaged before its installation', () => {
  const isInstalled = (storage: number, damage: Pick<StateCorruption, 'storages' | 'changeLogs'>): boolean => {
    const replica = replicaOf({ storages: [] })
    const { life, synced } = lifecycle(replica)
    const installed: boolean[] = []
    life.onCorruption({ reason: '', ...damage, gaps: [] })
    const target = { ...staged, storages: [{ span: SPAN, storage: storage as StorageId }] }
    life.install(replica as unknown as Replica, offer, target, (done) => installed.push(done))
    synced()
    expect(installed).toEqual(replica.hasState ? [] : [false])
    return replica.hasState
  }

  it('is never installed, as damage is reported only once', () => {
    expect(isInstalled(7, { storages: [7 as StorageId], changeLogs: [] })).toBe(false)
    expect(isInstalled(7, { storages: [], changeLogs: [range] })).toBe(false)
  })

  it('is installed if only the journal was damaged before it began, as it has replaced that', () => {
    expect(isInstalled(8, { storages: [], changeLogs: [range] })).toBe(true)
  })
})

describe('a new replica', () => {
  it('is created only after a durable tombstone for older ids', () => {
    const { life, replicas, told, durable } = lifecycle()
    life.create(range, 4 as ReplicaId)
    expect([told, replicas.size, life.minReplicaId(range)]).toEqual([['tombstone 4'], 0, 4])
    durable()
    expect(replicas.size).toBe(1)
    expect(() => life.create(range, 3 as ReplicaId)).toThrow('comes back')
  })
})
