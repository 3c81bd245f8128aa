import { expect, it, vi } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { StateRepair, type StateRepairDeps } from '../../../src/store/replicas/background/repair/state-repair.js'
import { type PartialSnapshot, withChunk } from '../../../src/store/replicas/background/snapshots/partial-snapshots.js'
import { type ReadChunk, SnapshotReader } from '../../../src/store/replicas/background/snapshots/reader.js'
import { canResumeFrom } from '../../../src/store/replicas/base/state/slices.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { bookkeeping, Harness, k, origin, put, RANGE, v, writeAt } from '../kv/helpers.js'

/** Returns a range in which a transaction has locked 'x' at version 10, and 'y' was written at 30. */
function lockedRange(range = new Harness()) {
  const { lowestPending: _, ...id } = origin('s', 1)
  const priority = { since: v(0), tiebreak: 0, attempt: 1 }
  const transaction = { priority, prepare: { id, anchor: k('a') }, participants: [], before: null }
  const prepare = range.apply({ ...writeAt(10, [put('x', '')], { origin: origin('s', 2) }), transaction })
  return { range, id, transaction, prepare, plain: range.apply(writeAt(30, [put('y', '')])) }
}

it('apply rejects a write to a locked key, and accepts its retry after the resolve', () => {
  const { range, id } = lockedRange()
  const blind = (version: number) => writeAt(version, [put('x', '')], { origin: origin('t', 1) })
  const { outcomes, records } = range.apply(
    blind(31),
    { kind: 'resolve', version: v(32), id, commit: v(20) },
    blind(33),
  )
  expect(outcomes.map(({ kind }) => kind)).toEqual(['locked', 'done', 'written'])
  expect(records.map(({ version }) => version)).toEqual([20, 33])
})

it.each([
  { kind: 'absent', key: k('x') },
  { kind: 'version', key: k('x'), version: v(20) },
] as const)('apply does not judge the condition $kind on a locked key', (condition) => {
  const { range } = lockedRange()
  expect(range.apply(writeAt(31, [put('z', '')], { conditions: [condition] })).outcomes).toEqual([{ kind: 'locked' }])
})

it('a copy of a prepare that arrives after the resolve locks nothing', () => {
  const { range, id, transaction } = lockedRange()
  range.apply({ kind: 'resolve', version: v(31), id, commit: v(20) })
  range.apply({ ...writeAt(32, [put('x', '')], { origin: origin('s', 2) }), transaction })
  expect(range.machine.transactions.all).toEqual([])
})

it('a commit and an abort both outlive their session', () => {
  const { id, transaction } = lockedRange()
  const commit = {
    ...writeAt(20, [put('a', '')], { origin: origin('s', 1) }),
    transaction: { ...transaction, prepare: null, participants: [{ start: k('x'), end: null }] },
  }
  const push = { kind: 'push', version: v(20), id, generation: commit.generation } as const
  for (const [first, late, outcome] of [
    [commit, push, { kind: 'pushed', commit: 20 }],
    [push, commit, { kind: 'sessionExpired' }],
  ] as const) {
    const home = new Harness()
    home.apply(first)
    home.apply({ kind: 'expiryThreshold', version: v(40), threshold: v(30) })
    expect(home.apply({ ...late, version: v(50) }).outcomes).toMatchObject([outcome])
  }
})

it('apply keeps the GC threshold at the oldest lock', () => {
  const { range } = lockedRange()
  range.apply({ kind: 'gcThreshold', version: v(40), threshold: v(35) })
  expect(range.machine.bookkeeping.gcThreshold).toBe(10)
})

it('a snapshot that is interrupted within a resolve does not count its records, and needs the history since the lock', () => {
  const { range, id, plain } = lockedRange()
  const resolve = range.apply({ kind: 'resolve', version: v(40), id, commit: v(20) })
  const start = { progress: { upTo: v(10), after: null }, digests: { upTo: 0, withNext: 0 } } as PartialSnapshot
  const chunk = {
    records: [...plain.records, ...resolve.records],
    changeLogs: [{ range: RANGE, record: plain.changeLog! }],
  }
  const { digests, progress, oldestLock } = withChunk(
    start,
    { ...chunk, progress: { upTo: v(30), after: null } },
    () => 1,
  )
  expect(digests).toEqual({ upTo: 1, withNext: 2 })
  const canResume = (threshold: number) =>
    canResumeFrom(progress, bookkeeping({ clock: v(50), gcThreshold: v(threshold) }), oldestLock)
  expect([canResume(10), canResume(25)]).toEqual([true, false])
})

it('a prepare that fills a snapshot chunk is not sent together with the values of earlier writes', () => {
  const range = new Harness()
  const earlier = range.apply(writeAt(5, [put('w', '')])).changeLog!
  const prepare = lockedRange(range).prepare.changeLog!
  const reader = new SnapshotReader(
    {
      readChangeLog: ({ from }, done) =>
        done(
          [earlier, prepare].filter(({ timestamp }) => timestamp > from),
          from < prepare.timestamp,
        ),
      readRecordsById: vi.fn(),
      readSnapshot: vi.fn(),
    },
    {
      bookkeeping: range.machine.bookkeeping,
      storages: [],
      progress: { upTo: v(1), after: null },
      bytesMax: () => 1,
      isRetained: () => true,
    },
  )
  const chunks: ReadChunk[] = []
  while (chunks.length < 2) reader.read(chunks[0]?.next ?? reader.start, (read) => chunks.push(read!))
  expect(chunks.map(({ chunk }) => chunk.changeLogs.map(({ record }) => record))).toEqual([[earlier], [prepare]])
})

it.each([
  [10, true],
  [11, false],
])('whether a replica with a lock at 10 is repaired from one with the GC threshold %i is %s', (threshold, isUsed) => {
  const { machine } = lockedRange().range
  const { descriptor, clock } = machine.bookkeeping
  const replica = {
    ...{ range: RANGE, machine, descriptor, clock, isRepairable: true, isCheckpointed: true },
    raft: { leader: null },
  } as unknown as Replica
  const [send, fill] = [vi.fn(), vi.fn()]
  const repair = new StateRepair({
    ...{ limits, send, incarnation: 1, monotonicMs: () => 0, decodeChunk: () => ({ records: [] }) },
    replicas: new Map([[RANGE, replica]]),
    state: { gaps: { fill } },
    finalizer: { requiresSnapshot: () => false, missing: () => [{ kind: 'records', span: descriptor.span }] },
  } as unknown as StateRepairDeps)
  repair.watch(replica)
  repair.poll()
  repair.onFetched({ ...send.mock.calls[0]![1], found: { gcThreshold: threshold, next: null } })
  expect(fill.mock.calls.length > 0).toBe(isUsed)
})
