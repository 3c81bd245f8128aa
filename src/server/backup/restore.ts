import type { Descriptor, Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Key, META_RANGE, type NodeId, type StorageId, type Version } from '../../common/base/ids.js'
import { POLICY_KEY } from '../../common/base/keyspace.js'
import type { Limits } from '../../common/base/limits.js'
import { POLICY_VERSION } from '../../common/base/range-version.js'
import { contains, overlaps } from '../../common/base/span.js'
import { nextVersion, VERSION_TICKS_PER_MS, versionMs } from '../../common/base/version.js'
import type { StateRecord } from '../../store/kv/types.js'
import { RangeMap } from '../../common/range/range-map.js'
import { LOG_START, initialBookkeeping } from '../../store/replicas/factory.js'
import { encodeBatch } from '../../store/storage/state/encode-batch.js'
import { readRecords, type SnapshotPage } from '../../store/storage/state/snapshot-read.js'
import type { WalItem, Wal, SnapshotPosition, StateDb } from '../../store/storage/types.js'
import { APPS_SPAN, HeldApps } from './held-apps.js'
import { type Catalog, type Step, timeOf } from './layers.js'
import { inParallel } from './parallel.js'
import { addTo, emptyTally, type Tally, tallyOf } from './parts.js'
import type { Manifest, Repository } from './repository.js'

/** Few enough that their objects die young. */
const BATCH_RECORDS = 512
const PAGE_BYTES = 512 * 1024

/** What a cluster is restored from. The same on all its nodes. */
export interface RestorePlan {
  readonly version: Version
  readonly steps: readonly Step[]
  /** The last picture among the steps. */
  readonly picture: { readonly version: Version; readonly ranges: Manifest['ranges'] }
  readonly policy: string
}

/** A version, or the last one that is covered within a millisecond since the epoch. Null: the newest. */
export type RestorePoint = { readonly version: number } | { readonly ms: number } | null

/** @throws HoldfastError INVALID_ARGUMENT, naming the nearest moments that are covered. */
export async function planRestore(repository: Repository, point: RestorePoint): Promise<RestorePlan> {
  const catalog = await repository.filledCatalog()
  const version = versionFor(catalog, point)
  const steps = catalog.plan(version)
  const { layer } = steps.findLast((step) => step.layer.kind !== 'changes')!
  const picture = { version: layer.to, ranges: (await repository.manifest(layer)).ranges }
  return { version, steps, picture, policy: (await repository.manifest(steps.at(-1)!.layer)).policy }
}

function versionFor({ covered, newest }: Catalog, point: RestorePoint): Version {
  if (newest === null) throw new HoldfastError('DATA_LOSS', 'no moment is covered: the full backup is missing')
  if (point === null) return newest
  const lowest = 'ms' in point ? point.ms * VERSION_TICKS_PER_MS : point.version
  const highest = 'ms' in point ? lowest + VERSION_TICKS_PER_MS - 1 : lowest
  const before = covered.findLast(({ from }) => from <= highest)?.to
  if (before !== undefined && before >= lowest) return Math.min(before, highest) as Version
  const nearest = [before, covered.find(({ from }) => from > highest)?.from].flatMap((each) => each ?? [])
  const asked = 'ms' in point ? new Date(point.ms).toISOString() : `version ${point.version}`
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${asked} is not covered; next to it: ${nearest.map(timeOf).join(' and ')}`,
  )
}

export interface RestoreTarget {
  readonly node: NodeId
  /** Of the new cluster. Its data ranges begin where some of the picture's do. */
  readonly ranges: readonly Descriptor[]
  /** The token of the data directory. */
  readonly disk: string
  /** Both are empty. */
  readonly log: Wal
  readonly db: Pick<StateDb, 'batch' | 'range' | 'sync'>
  readonly limits: Limits
}

interface Own {
  readonly descriptor: Descriptor
  readonly storage: StorageId
  /** Of the records after the picture. */
  readonly changes: Tally
}

/**
 * Gives a node the replicas that it has in a new cluster, as if they had been there from its birth. Records keep their
 * versions, by which consumers know how far they are. Those that the plan's version does not show are left to collection,
 * as the floors begin above them. Returns what the replicas hold at that version.
 *
 * @throws HoldfastError DATA_LOSS: a file is damaged, or what was stored is not what the cluster held.
 */
export async function restoreReplicas(
  repository: Repository,
  plan: RestorePlan,
  target: RestoreTarget,
): Promise<Tally> {
  const { node, log, db, disk: directoryToken } = target
  const own = target.ranges
    .filter(({ replicas }) => replicas.some((replica) => replica.node === node))
    .map((descriptor, at) => ({ descriptor, storage: (log.node.nextStorage + at) as StorageId, changes: emptyTally() }))
  const byKey = new RangeMap<Own>(({ descriptor }) => descriptor)
  for (const each of own) byKey.insert(each)
  const store = (records: readonly StateRecord[]): Promise<void> => {
    const placed = records.flatMap((record) => {
      const range = byKey.find(record.key)
      if (range === null) return []
      if (record.version > plan.picture.version) addTo(range.changes, tallyOf(record))
      return [{ storage: range.storage, record }]
    })
    return call((done) => db.batch(encodeBatch({ records: placed, changeLogs: [] }, null).puts, done))
  }
  const apps = new HeldApps()
  const spans = [APPS_SPAN, ...own.map(({ descriptor }) => descriptor.span)]
  for await (const records of recordsOf(repository, plan.steps, spans)) {
    apps.see(records)
    const batches = Array.from({ length: Math.ceil(records.length / BATCH_RECORDS) }, (_, at) => at * BATCH_RECORDS)
    await inParallel(batches, 2, (from) => store(records.slice(from, from + BATCH_RECORDS)))
  }
  const held = emptyTally()
  await inParallel(own, 2, async (range) => void addTo(held, await verify(range, plan, target)))
  const clock = nextVersion(plan.version)
  const { cluster } = plan.steps[0]!.layer
  const users = hasUsers(plan.policy)
    ? [{ key: POLICY_KEY, codec: 'json', value: Buffer.from(plan.policy) } as const]
    : []
  const added = [...users, ...apps.rows({ cluster, atMs: versionMs(plan.version) })]
  await store(added.map((row) => ({ ...row, version: clock })))
  const stateMarker = await call<number>((done) => db.sync(done))
  const nextStorage = (log.node.nextStorage + own.length) as StorageId
  const checkpoints = own.map((range) => checkpointOf(range, node, clock))
  await call((done) =>
    log.append([{ kind: 'node', nextStorage, directoryToken, incarnationCounter: 0, stateMarker }, ...checkpoints], () => done(null)),
  )
  return held
}

/** Part by part, while the next one is being read. */
export async function* recordsOf(repository: Repository, steps: readonly Step[], spans: readonly Span[]) {
  let reading: Promise<StateRecord[]> = Promise.resolve([])
  for (const { layer, after, upTo } of steps) {
    for (const part of (await repository.manifest(layer)).parts) {
      if (!spans.some((span) => overlaps(span, { start: part.first, end: `${part.last}\0` as Key }))) continue
      const records = await reading
      reading = repository
        .records(layer, part)
        .then((all) => all.filter(({ version }) => after < version && version <= upTo))
      // Its failure is thrown once it is awaited.
      reading.catch(() => {})
      yield records
    }
  }
  yield await reading
}

/**
 * Reads a range back. At the picture's version it must show what the cluster showed to the backup, which was summed up
 * without looking at earlier layers; and it must have all later changes.
 */
async function verify({ descriptor, storage, changes }: Own, plan: RestorePlan, target: RestoreTarget): Promise<Tally> {
  const { span } = descriptor
  const [stored, pictured, held] = [emptyTally(), emptyTally(), emptyTally()]
  for (let after: SnapshotPosition | null = null, more = true; more; ) {
    const page: SnapshotPage = { storage, span, after, upTo: plan.version, bytesMax: PAGE_BYTES }
    const read = await call<{ records: readonly StateRecord[]; more: boolean }>((done) =>
      readRecords(target, page, (error, records, hasMore) => done(error, { records, more: hasMore })),
    )
    for (const record of read.records) {
      const tally = tallyOf(record)
      const newer = after?.key === record.key ? after.version : Number.POSITIVE_INFINITY
      const isShownAt = (version: Version) => record.value !== null && record.version <= version && newer > version
      if (record.version > plan.picture.version) addTo(stored, tally)
      if (isShownAt(plan.picture.version)) addTo(pictured, tally)
      if (isShownAt(plan.version)) addTo(held, tally)
      after = record
    }
    more = read.more
  }
  const expected = plan.picture.ranges.filter(({ start }) => contains(span, start)).reduce(addTo, emptyTally())
  expectSame(stored, changes, `the changes of range ${descriptor.range} are read back`)
  expectSame(pictured, expected, `range ${descriptor.range} is restored as of ${timeOf(plan.picture.version)}`)
  return held
}

function expectSame(found: Tally, expected: Tally, what: string): void {
  const [is, should] = [found, expected].map(({ rows, digest }) => `${rows} records with digest ${digest}`)
  if (is !== should) throw new HoldfastError('DATA_LOSS', `${what} with ${is}; expected ${should}`)
}

function hasUsers(policy: string): boolean {
  const { users, roles } = JSON.parse(policy) as { users: unknown[]; roles: unknown[] }
  return users.length + roles.length > 0
}

function checkpointOf({ descriptor, storage }: Own, node: NodeId, clock: Version): WalItem {
  const { range, span, replicas } = descriptor
  const empty = initialBookkeeping(descriptor)
  const rangeVersion = range === META_RANGE ? POLICY_VERSION : empty.rangeVersion
  const checkpoint = {
    replica: replicas.find((each) => each.node === node)!.replica,
    bookkeeping: { ...empty, rangeVersion, clock, expiryThreshold: clock, gcThreshold: clock },
    storages: [{ span, storage }],
    applied: LOG_START,
    truncated: LOG_START,
  }
  return { kind: 'checkpoint', range, checkpoint }
}

function call<T = void>(start: (done: (error: Error | null, result?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    start((error, result) => (error === null ? resolve(result as T) : reject(error))),
  )
}
