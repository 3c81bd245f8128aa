import { invalidArgument } from '../../common/base/arguments.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { HistoryDigest } from '../../common/protocol/changes.js'
import { encode } from '../../common/protocol/wire/frames.js'
import { Reader, WireError } from '../../common/protocol/wire/reader.js'
import { bytes, fixed64 } from '../../common/protocol/wire/writer.js'

/**
 * One entry of a watch's frontier, which records its progress separately for each part of the watched span. The keys
 * from `start` up to the next entry's `start` have been delivered up to version `after`.
 */
export interface FrontierEntry {
  readonly start: Key
  readonly after: Version
  /** The history that those changes belong to. Its version is at least `after`. */
  readonly history: HistoryDigest
}

/**
 * The decoded form of a watch cursor. It contains keys and versions, but no range or node ids, so it survives splits
 * and moves.
 */
export interface WatchPosition {
  readonly cluster: string
  /** At least one entry, in key order. */
  readonly frontier: readonly FrontierEntry[]
  readonly end: Key
  /**
   * The key at which the initial snapshot continues, or null if none is in progress. During a snapshot all entries of
   * the frontier have the snapshot's version.
   */
  readonly snapshotFrom: Key | null
}

/** Users store cursors, so later releases must still read this format. */
const FORMAT = 'c2.'
/** The protobuf tags of a cursor's fields. `end` is written last, so that a truncated cursor is detected. */
const FIELDS = {
  cluster: bytes(1),
  start: bytes(2),
  after: fixed64(3),
  snapshotFrom: bytes(4),
  end: bytes(5),
  historyVersion: fixed64(6),
  digest: fixed64(7),
}

export function encodeCursor({ cluster, frontier, end, snapshotFrom }: WatchPosition): string {
  const encoded = encode((writer) => {
    writer.latin1(FIELDS.cluster, cluster)
    for (const { start, after, history } of frontier) {
      writer.latin1(FIELDS.start, start)
      writer.optionalFixed(FIELDS.historyVersion, history.version)
      writer.optionalFixed(FIELDS.digest, history.digest)
      writer.optionalFixed(FIELDS.after, after)
    }
    if (snapshotFrom !== null) writer.latin1(FIELDS.snapshotFrom, snapshotFrom)
    writer.latin1(FIELDS.end, end)
  })
  return FORMAT + encoded.toString('base64url')
}

/** @throws HoldfastError `INVALID_ARGUMENT` if the string is not a valid cursor. */
export function decodeCursor(cursor: string): WatchPosition {
  try {
    const position = read(new Reader(Buffer.from(cursor.slice(FORMAT.length), 'base64url')))
    // Decoding skips invalid base64 and ignores the prefix, so encode the result again to check the whole string.
    if (isWellFormed(position) && encodeCursor(position) === cursor) return position
  } catch (error) {
    if (!(error instanceof WireError)) throw error
  }
  throw invalidArgument('the cursor', cursor, 'the unmodified cursor of a batch from watch()')
}

function read(reader: Reader): WatchPosition {
  const position = { cluster: '', frontier: [] as FrontierEntry[], end: '' as Key, snapshotFrom: null as Key | null }
  let start = '' as Key
  const history = { version: 0 as Version, digest: 0 }
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === FIELDS.cluster) position.cluster = reader.latin1()
    else if (tag === FIELDS.start) start = reader.latin1() as Key
    else if (tag === FIELDS.historyVersion) history.version = reader.fixed() as Version
    else if (tag === FIELDS.digest) history.digest = reader.fixed()
    else if (tag === FIELDS.after)
      position.frontier.push({ start, after: reader.fixed() as Version, history: { ...history } })
    else if (tag === FIELDS.snapshotFrom) position.snapshotFrom = reader.latin1() as Key
    else if (tag === FIELDS.end) position.end = reader.latin1() as Key
    else reader.skip()
  }
  return position
}

function isWellFormed({ frontier, end, snapshotFrom }: WatchPosition): boolean {
  if (frontier.length === 0 || frontier.some(({ start }, index) => start >= (frontier[index + 1]?.start ?? end)))
    return false
  return (
    snapshotFrom === null ||
    (frontier.every(({ after }) => after === frontier[0]!.after) &&
      frontier[0]!.start <= snapshotFrom &&
      snapshotFrom < end)
  )
}
