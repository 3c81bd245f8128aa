import { invalidArgument } from '../../common/base/arguments.js'
import type { Key, Version } from '../../common/base/ids.js'
import { encode } from '../../common/protocol/wire/frames.js'
import { Reader, WireError } from '../../common/protocol/wire/reader.js'
import { bytes, fixed64 } from '../../common/protocol/wire/writer.js'

/** The keys from `start` up to the next mark were delivered up to version `after`. */
export interface Mark {
  readonly start: Key
  readonly after: Version
}

/** How far a watcher has come. It names keys and versions, but no range or node, so it stays valid when those change. */
export interface Position {
  readonly cluster: string
  /** In key order, at least one. */
  readonly marks: readonly Mark[]
  readonly end: Key
  /** Where the snapshot continues, at the version of the only mark; null: there is none, or it is complete. */
  readonly snapshotFrom: Key | null
}

/** Users store tokens: later releases must still read this format. */
const FORMAT = 'c1.'
/** `end` is written last, so that a truncated token is noticed. */
const TOKEN = { cluster: bytes(1), start: bytes(2), after: fixed64(3), snapshotFrom: bytes(4), end: bytes(5) }

export function tokenOf({ cluster, marks, end, snapshotFrom }: Position): string {
  const encoded = encode((writer) => {
    writer.latin1(TOKEN.cluster, cluster)
    for (const { start, after } of marks) {
      writer.latin1(TOKEN.start, start)
      writer.optionalFixed(TOKEN.after, after)
    }
    if (snapshotFrom !== null) writer.latin1(TOKEN.snapshotFrom, snapshotFrom)
    writer.latin1(TOKEN.end, end)
  })
  return FORMAT + encoded.toString('base64url')
}

/** @throws HoldfastError INVALID_ARGUMENT, if this is not a token. */
export function positionOf(token: string): Position {
  try {
    const position = read(new Reader(Buffer.from(token.slice(FORMAT.length), 'base64url')))
    if (isWellFormed(position) && tokenOf(position) === token) return position
  } catch (error) {
    if (!(error instanceof WireError)) throw error
  }
  throw invalidArgument('the token', token, 'that of a batch of changes, unchanged')
}

function read(reader: Reader): Position {
  const position = { cluster: '', marks: [] as Mark[], end: '' as Key, snapshotFrom: null as Key | null }
  let start = '' as Key
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === TOKEN.cluster) position.cluster = reader.latin1()
    else if (tag === TOKEN.start) start = reader.latin1() as Key
    else if (tag === TOKEN.after) position.marks.push({ start, after: reader.fixed() as Version })
    else if (tag === TOKEN.snapshotFrom) position.snapshotFrom = reader.latin1() as Key
    else if (tag === TOKEN.end) position.end = reader.latin1() as Key
    else reader.skip()
  }
  return position
}

function isWellFormed({ marks, end, snapshotFrom }: Position): boolean {
  if (marks.length === 0 || marks.some(({ start }, at) => start >= (marks[at + 1]?.start ?? end))) return false
  return snapshotFrom === null || (marks.length === 1 && marks[0]!.start <= snapshotFrom && snapshotFrom < end)
}
