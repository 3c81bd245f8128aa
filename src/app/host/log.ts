/** Reads and trims the log of an entity. Its rows are written once, so none of this needs to own the group. */
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import type { Holdfast } from '../../client/types.js'
import type { Tail } from '../entity/machine.js'
import {
  type Commit,
  type EntityKey,
  keys,
  nameOf,
  originOf,
  type Parked,
  type RowKey,
  type Snapshot,
} from '../entity/rows.js'
import { decode } from '../entity/values.js'
import type { AppPorts } from './ports.js'

/** A commit, or the snapshot after it. */
export interface LogRow {
  readonly kind: 'commit' | 'snapshot' | 'parked'
  readonly n: number
  readonly bytes: Uint8Array
  readonly version: number
}

/** Most readers need only the newest rows, so pages start small. */
const FIRST_PAGE_ROWS = 24
const PAGE_ROWS_MAX = 1_000

/** Rows from commit `upTo` back, each snapshot after its commit. By default from the mark of a parked entity on. */
export async function* rowsNewestFirst(db: Holdfast, entity: EntityKey, upTo?: number): AsyncGenerator<LogRow> {
  const end = keys.commit(entity, 0)
  let start = upTo === undefined ? keys.entity(entity) : keys.commit(entity, upTo)
  for (let limit = FIRST_PAGE_ROWS; ; limit = Math.min(PAGE_ROWS_MAX, limit * 2)) {
    let count = 0
    for await (const { key, value, version } of db.scan<Uint8Array>({ start, end, limit, raw: true })) {
      yield rowOf(key as RowKey, value, version)
      if (++count === limit) start = [...(key as RowKey), null]
    }
    if (count < limit) return
  }
}

/** Rows of the commits above `after` up to `upTo` that are still kept, each snapshot before its commit. */
export async function* rowsOldestFirst(
  db: Holdfast,
  entity: EntityKey,
  { after = 0, upTo = Number.MAX_SAFE_INTEGER } = {},
): AsyncGenerator<LogRow> {
  const span = { start: keys.commit(entity, upTo), end: keys.commit(entity, after) }
  for await (const { key, value, version } of db.scan<Uint8Array>({ ...span, reverse: true, raw: true })) {
    yield rowOf(key as RowKey, value, version)
  }
}

export interface Stored {
  /** Null: there is no commit. */
  readonly tail: Tail | null
  /** Time of the commit of the snapshot. */
  readonly snapshotAt: number
  readonly parked: { readonly reason: string; readonly untilMs: number } | null
}

/**
 * What is needed to fold the entity up to commit `upTo`, by default the last.
 * @throws HoldfastError COMPACTED, if the snapshot before it was trimmed; DATA_LOSS, if a commit is missing.
 */
export async function readTail(db: Holdfast, entity: EntityKey, upTo?: number): Promise<Stored> {
  const commits: Commit[] = []
  let parked: Stored['parked'] = null
  let n = 0
  let commitBytes = 0
  for await (const row of rowsNewestFirst(db, entity, upTo)) {
    if (row.kind === 'parked') {
      const { reason, forMs = Number.POSITIVE_INFINITY } = decode<Parked>(row.bytes)
      parked = { reason, untilMs: versionMs(row.version as Version) + forMs }
      continue
    }
    if (row.kind === 'commit') commits.push(decode(row.bytes))
    n ||= row.n
    if (row.n !== n - commits.length + 1) {
      throw new HoldfastError('DATA_LOSS', `the log of ${nameOf(entity)} has a gap at commit ${row.n}`)
    }
    if (row.kind === 'snapshot') {
      const { at } = commits[0]!
      const snapshotAt = commits.pop()!.at
      const sizes = { snapshotBytes: row.bytes.length, commitBytes }
      const tail = { snapshot: decode<Snapshot>(row.bytes), commits: commits.reverse(), n, at, ...sizes }
      return { tail, snapshotAt, parked }
    }
    commitBytes += row.bytes.length
  }
  if (n === 0) return { tail: null, snapshotAt: 0, parked }
  if (commits.at(-1)!.isOrigin !== true) {
    // Between two pages the log may have got a newer snapshot, and lost what lay before it.
    if (upTo === undefined && (await hasCommit(db, entity, { above: n }))) return readTail(db, entity)
    throw trimmed(entity, n)
  }
  const tail = { snapshot: originOf(commits.at(-1)!), n, at: commits[0]!.at, snapshotBytes: 0, commitBytes }
  return { tail: { ...tail, commits: commits.reverse() }, snapshotAt: 0, parked }
}

async function hasCommit(db: Holdfast, entity: EntityKey, { above }: { above: number }): Promise<boolean> {
  for await (const row of rowsNewestFirst(db, entity)) if (row.kind === 'commit') return row.n > above
  return false
}

/** Unlike the store's COMPACTED, it does not go away if the read is repeated. */
class Trimmed extends HoldfastError {}

/** Makes the error transient if a scan has outlasted the store's history, as across an outage: a new one reads the present. */
export function rethrowOutdated(error: unknown): never {
  const isOutdated = error instanceof HoldfastError && error.code === 'COMPACTED' && !(error instanceof Trimmed)
  throw isOutdated ? new HoldfastError('UNAVAILABLE', error.message, { cause: error }) : error
}

export function trimmed(entity: EntityKey, n: number): HoldfastError {
  const advice = 'start from a later one, or give the entity a longer history'
  return new Trimmed('COMPACTED', `commit ${n} of ${nameOf(entity)} is no longer kept; ${advice}`)
}

/** Deletes all rows below the last snapshot from before `beforeMs`. The oldest go first, so a log never has a gap. */
export async function trimLog({ db, limits }: AppPorts, entity: EntityKey, beforeMs: number): Promise<void> {
  const span = { start: keys.commit(entity, Number.MAX_SAFE_INTEGER), end: keys.commit(entity, 0) }
  const older: RowKey[] = []
  let obsolete = 0
  const deleteSome = async () => {
    const some = older.splice(0, Math.min(obsolete, limits.commitRowsMax))
    obsolete -= some.length
    await db.batch(some.map((key) => ({ delete: key })))
  }
  for await (const { key, version } of db.scan({ ...span, reverse: true, keysOnly: true })) {
    if (versionMs(version as Version) >= beforeMs) break
    if (kindOf(key as RowKey) === 'snapshot') obsolete = older.length
    older.push(key as RowKey)
    while (obsolete >= limits.commitRowsMax) await deleteSome()
  }
  if (obsolete > 0) await deleteSome()
}

function rowOf(key: RowKey, bytes: Uint8Array, version: number): LogRow {
  return { kind: kindOf(key), n: -(key[2] as number), bytes, version }
}

function kindOf({ length }: RowKey): LogRow['kind'] {
  if (length === 2) return 'parked'
  return length === 3 ? 'commit' : 'snapshot'
}
