import type { Descriptor, Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, NodeId, StorageId, Version } from '../../common/base/ids.js'
import { POLICY_KEY } from '../../common/base/keyspace.js'
import type { Limits } from '../../common/base/limits.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import { contains, overlaps } from '../../common/base/span.js'
import { nextVersion } from '../../common/base/version.js'
import { RangeMap } from '../../common/range/range-map.js'
import { extendExpiring } from '../../store/kv/ttl.js'
import type { StateRecord } from '../../store/kv/types.js'
import { initialBookkeeping, LOG_START } from '../../store/replicas/node/state/factory.js'
import { encodeBatch } from '../../store/storage/state/encode-batch.js'
import { readRecords, type SnapshotPage } from '../../store/storage/state/snapshot-read.js'
import type { SnapshotPosition, StateDb, Wal, WalItem } from '../../store/storage/types.js'
import { type BackupCatalog, formatVersionTime, type RestoreStep } from './catalog.js'
import { addToSummary, emptySummary, type RecordSummary, summarizeRecord } from './chunks.js'
import { inParallel } from './parallel.js'
import type { BackupRepository, Manifest } from './repository.js'

/** Batches are small, so that their objects are collected in V8's young generation. */
const BATCH_RECORDS = 512
const PAGE_BYTES = 512 * 1024

/** The backups from which a cluster is restored. All of its nodes must use the same plan. */
export interface RestorePlan {
  readonly version: Version
  /** The wall time of `version`, in milliseconds since the Unix epoch. */
  readonly timeMs: number
  readonly steps: readonly RestoreStep[]
  /** The last full or incremental backup among the steps. Later steps hold the changes of a continuous backup. */
  readonly snapshot: { readonly version: Version; readonly ranges: Manifest['ranges'] }
  /** The users and roles, as JSON. */
  readonly policy: string
}

/**
 * What to restore: an exact version, the last restorable version within a given millisecond (Unix time), or null for
 * the newest version.
 */
export type RestorePoint = { readonly version: number } | { readonly ms: number } | null

/**
 * Selects the backups needed to restore a point in time.
 *
 * @throws HoldfastError NOT_FOUND if no backup covers that point. The message names the nearest restorable ones.
 * DATA_LOSS if no point is given, and the newest backup cannot be restored.
 */
export async function planRestore(repository: BackupRepository, point: RestorePoint): Promise<RestorePlan> {
  const catalog = await repository.nonEmptyCatalog()
  const version = versionFor(catalog, point)
  const steps = catalog.plan(version)
  const { backup } = steps.findLast((step) => step.backup.kind !== 'changes')!
  const snapshot = { version: backup.to, ranges: (await repository.manifest(backup)).ranges }
  return {
    version,
    timeMs: catalog.timeline.timeOf(version),
    steps,
    snapshot,
    policy: (await repository.manifest(steps.at(-1)!.backup)).policy,
  }
}

function versionFor({ backups, restorable, newest, timeline }: BackupCatalog, point: RestorePoint): Version {
  if (newest === null)
    throw new HoldfastError(
      'DATA_LOSS',
      'cannot restore: the full backup is missing. Check the location with `holdfast backup verify`',
    )
  if (point === null) {
    const last = backups.at(-1)!.to
    if (last === newest) return newest
    const problem = `the newest backup, of ${timeline.format(last)}, builds on one that is missing`
    const advice = `put its files back, or pass --at ${newest} to lose all changes after ${timeline.format(newest)}`
    throw new HoldfastError('DATA_LOSS', `${problem}; ${advice}`)
  }
  if ('ms' in point) expectUnambiguous(timeline, point.ms)
  // One millisecond covers many versions. Pick the highest restorable version from `lowest` to `highest`.
  const lowest = 'ms' in point ? nextVersion(timeline.versionAt(point.ms - 1)) : point.version
  const highest = 'ms' in point ? timeline.versionAt(point.ms) : lowest
  const before = restorable.findLast(({ from }) => from <= highest)?.to
  if (before !== undefined && before >= lowest) return Math.min(before, highest) as Version
  const nearest = [before, restorable.find(({ from }) => from > highest)?.from].flatMap((each) => each ?? [])
  const requested = 'ms' in point ? new Date(point.ms).toISOString() : `version ${point.version}`
  throw new HoldfastError(
    'NOT_FOUND',
    `${requested} is not covered by any backup; nearest restorable times: ${nearest.map((each) => timeline.format(each)).join(' and ')}`,
  )
}

function expectUnambiguous(timeline: BackupCatalog['timeline'], ms: number): void {
  const disputed = timeline.disputedVersionAt(ms)
  if (disputed === null) return
  const problem = `${new Date(ms).toISOString()} is ambiguous, because the clocks went back after the oldest backup`
  const advice = `if they were ahead then, pass --at ${disputed}; if they were behind later, pass --at ${timeline.versionAt(ms)}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

export interface RestoreTarget {
  readonly node: NodeId
  /** All ranges of the new cluster. The boundaries of its data ranges are a subset of those in the snapshot. */
  readonly ranges: readonly Descriptor[]
  /** The random id of the new data directory. */
  readonly directoryToken: string
  /** The WAL and the state database must both be empty. */
  readonly wal: Wal
  readonly db: Pick<StateDb, 'batch' | 'range' | 'sync'>
  readonly limits: Limits
}

interface LocalRange {
  readonly descriptor: Descriptor
  /** The prefix of the replica's keys in the state database. */
  readonly storage: StorageId
  /** Summarizes the restored records that are newer than the snapshot. */
  readonly changes: RecordSummary
  /** A span that contains the restored keys with a TTL. */
  expiring: Span | null
}

/**
 * Writes a node's replicas of a restored cluster directly to its state database and WAL, as if they had been there
 * since the bootstrap. Returns a summary of their rows at the restored version.
 *
 * Records keep their versions, because consumers use versions as offsets. Superseded records are left to MVCC garbage
 * collection; they cannot be read, since the GC threshold starts above them.
 *
 * @throws HoldfastError DATA_LOSS if a file is corrupt, or the restored data does not match the backup's digests.
 */
export async function restoreReplicas(
  repository: BackupRepository,
  plan: RestorePlan,
  target: RestoreTarget,
): Promise<RecordSummary> {
  const { node, wal, db, directoryToken } = target
  const localRanges = target.ranges
    .filter(({ replicas }) => replicas.some((replica) => replica.node === node))
    .map(
      (descriptor, index): LocalRange => ({
        descriptor,
        storage: (wal.node.nextStorage + index) as StorageId,
        changes: emptySummary(),
        expiring: null,
      }),
    )
  const byKey = new RangeMap<LocalRange>(({ descriptor }) => descriptor)
  for (const each of localRanges) byKey.insert(each)
  const store = (records: readonly StateRecord[]): Promise<void> => {
    const placed = records.flatMap((record) => {
      const range = byKey.find(record.key)
      if (range === null) return []
      if (record.version > plan.snapshot.version) addToSummary(range.changes, summarizeRecord(record))
      range.expiring = extendExpiring(range.expiring, [record])
      return [{ storage: range.storage, record }]
    })
    return fromCallback((done) => db.batch(encodeBatch({ records: placed, changeLogs: [] }, null).puts, done))
  }
  const spans = localRanges.map(({ descriptor }) => descriptor.span)
  for await (const records of recordsOf(repository, plan.steps, spans)) {
    const batches = Array.from(
      { length: Math.ceil(records.length / BATCH_RECORDS) },
      (_, index) => index * BATCH_RECORDS,
    )
    await inParallel(batches, 2, (from) => store(records.slice(from, from + BATCH_RECORDS)))
  }
  const live = emptySummary()
  await inParallel(localRanges, 2, async (range) => void addToSummary(live, await verifyRange(range, plan, target)))
  // Add the users and roles at a version just above the restored data.
  const clock = nextVersion(plan.version)
  const users = hasUsers(plan.policy)
    ? [{ key: POLICY_KEY, codec: 'json', value: Buffer.from(plan.policy) } as const]
    : []
  await store(users.map((row) => ({ ...row, version: clock })))
  const stateMarker = await fromCallback<number>((done) => db.sync(done))
  const nextStorage = (wal.node.nextStorage + localRanges.length) as StorageId
  const checkpoints = localRanges.map((range) => checkpointOf(range, node, clock))
  await fromCallback((done) =>
    wal.append(
      [{ kind: 'node', nextStorage, directoryToken, incarnationCounter: 0, stateMarker }, ...checkpoints],
      () => done(null),
    ),
  )
  return live
}

/** Yields the records of each chunk that overlaps `spans`, while prefetching the next chunk. */
export async function* recordsOf(repository: BackupRepository, steps: readonly RestoreStep[], spans: readonly Span[]) {
  let prefetch: Promise<StateRecord[]> = Promise.resolve([])
  for (const { backup, after, upTo } of steps) {
    for (const chunk of (await repository.manifest(backup)).chunks) {
      if (!spans.some((span) => overlaps(span, { start: chunk.first, end: `${chunk.last}\0` as Key }))) continue
      const records = await prefetch
      prefetch = repository
        .records(backup, chunk)
        .then((all) => all.filter(({ version }) => after < version && version <= upTo))
      // Avoid an unhandled rejection. The error is thrown when the promise is awaited.
      prefetch.catch(() => {})
      yield records
    }
  }
  yield await prefetch
}

/**
 * Reads a restored range back. At the snapshot's version, it must match the manifest's summary, which was computed from
 * the live cluster's rows, not from the backup's chunks. It must also contain all later changes.
 */
async function verifyRange(
  { descriptor, storage, changes }: LocalRange,
  plan: RestorePlan,
  target: RestoreTarget,
): Promise<RecordSummary> {
  const { span } = descriptor
  const [storedChanges, inSnapshot, live] = [emptySummary(), emptySummary(), emptySummary()]
  for (let after: SnapshotPosition | null = null, more = true; more;) {
    const page: SnapshotPage = { storage, span, after, upTo: plan.version, bytesMax: PAGE_BYTES }
    const read = await fromCallback<{ records: readonly StateRecord[]; more: boolean }>((done) =>
      readRecords(target, page, (error, records, hasMore) => done(error, { records, more: hasMore })),
    )
    for (const record of read.records) {
      const summary = summarizeRecord(record)
      // A key's records arrive newest first, so the previous record of the same key is the one that replaced this one.
      const newer = after?.key === record.key ? after.version : Number.POSITIVE_INFINITY
      const isVisibleAt = (version: Version) => record.value !== null && record.version <= version && newer > version
      if (record.version > plan.snapshot.version) addToSummary(storedChanges, summary)
      if (isVisibleAt(plan.snapshot.version)) addToSummary(inSnapshot, summary)
      if (isVisibleAt(plan.version)) addToSummary(live, summary)
      after = record
    }
    more = read.more
  }
  const expected = plan.snapshot.ranges
    .filter(({ start }) => contains(span, start))
    .reduce(addToSummary, emptySummary())
  expectSame(storedChanges, changes, `the changes of range ${descriptor.range} were read back`)
  expectSame(
    inSnapshot,
    expected,
    `range ${descriptor.range} was restored as of ${formatVersionTime(plan.snapshot.version)}`,
  )
  return live
}

function expectSame(found: RecordSummary, expected: RecordSummary, context: string): void {
  const [actualText, expectedText] = [found, expected].map(
    ({ rows, digest }) => `${rows} records with digest ${digest}`,
  )
  if (actualText !== expectedText)
    throw new HoldfastError('DATA_LOSS', `${context} with ${actualText}; expected ${expectedText}`)
}

function hasUsers(policy: string): boolean {
  const { users, roles } = JSON.parse(policy) as { users: unknown[]; roles: unknown[] }
  return users.length + roles.length > 0
}

/** Builds the WAL record from which a replica starts: an empty Raft log, and no readable history before `clock`. */
function checkpointOf({ descriptor, storage, expiring }: LocalRange, node: NodeId, clock: Version): WalItem {
  const { range, span, replicas } = descriptor
  const empty = initialBookkeeping(descriptor)
  const checkpoint = {
    replica: replicas.find((each) => each.node === node)!.replica,
    bookkeeping: { ...empty, rangeVersion: RANGE_VERSION, clock, expiring, expiryThreshold: clock, gcThreshold: clock },
    storages: [{ span, storage }],
    applied: LOG_START,
    truncated: LOG_START,
  }
  return { kind: 'checkpoint', range, checkpoint }
}

function fromCallback<T = void>(start: (done: (error: Error | null, result?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    start((error, result) => (error === null ? resolve(result as T) : reject(error))),
  )
}
