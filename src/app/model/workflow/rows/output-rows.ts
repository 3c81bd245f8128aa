/**
 * The stored form of a run's output. An event of the stream is a chunk, a reset, or a link to the
 * stream of a child run.
 *
 * A *segment* is one event, or several consecutive chunks of one handler. A row holds consecutive segments. Its key
 * ends with the position of its last event, so a scan from any position starts with the row that has the next event.
 */
import { type EntityKey, keys, type RowKey } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values/values.js'

/**
 * The place of an event in a stream. `revision` is the number of a commit of the run, and `offset` counts from 1 the
 * events that were numbered under that commit. A host that takes the run over need not read the stream to find its end:
 * it makes a new commit, whose positions are higher than all earlier ones.
 */
export type OutputPosition = readonly [revision: number, offset: number]

/** Consecutive chunks of one handler. `index` is the number of chunks that it has written before. */
export interface ChunkBatch {
  readonly index: number
  readonly count: number
  /** The encoded chunks, concatenated. Only readers decode them. */
  readonly bytes: Uint8Array
}

export type OutputContent = { readonly step: string } & (
  | ({ readonly type: 'chunks' } & ChunkBatch)
  | { readonly type: 'reset' }
  | {
      readonly type: 'child'
      readonly workflow: string
      readonly id: string
      readonly item?: number
      readonly startedAt?: number
    }
  /** Stands for the events up to this position, which have been deleted. */
  | { readonly type: 'trimmed' }
)

/** One event, or several chunks at consecutive positions. */
export type Segment = OutputContent & { readonly first: OutputPosition }

/** Chunks are stored without field names, because steps that write at the same time make many short segments. */
type StoredChunks = readonly [first: OutputPosition, step: string, index: number, count: number, bytes: Uint8Array]

export const STREAM_START: OutputPosition = [0, 0]
const MSGPACK_ARRAY_32 = 0xdd

export function comparePositions([revisionA, offsetA]: OutputPosition, [revisionB, offsetB]: OutputPosition): number {
  return revisionA - revisionB || offsetA - offsetB
}

export function lastPositionOf(segment: Segment): OutputPosition {
  const [revision, offset] = segment.first
  return [revision, segment.type === 'chunks' ? offset + segment.count - 1 : offset]
}

export function outputKey({ shard, id }: EntityKey, last: OutputPosition): RowKey {
  return keys.index(shard, 'output', id, ...last)
}

export function positionOfKey(key: RowKey): OutputPosition {
  return key.slice(-2) as unknown as OutputPosition
}

/** The keys of the rows that end after `after`, and have a revision below `beforeRevision`. */
export function outputSpan(
  run: EntityKey,
  [revision, offset]: OutputPosition,
  beforeRevision = Number.MAX_SAFE_INTEGER,
) {
  return { start: outputKey(run, [revision, offset + 1]), end: outputKey(run, [beforeRevision, 0]) }
}

export function encodeRow(segments: readonly Segment[]): Uint8Array {
  const pack = (segment: Segment): Segment | StoredChunks =>
    segment.type === 'chunks' ? [segment.first, segment.step, segment.index, segment.count, segment.bytes] : segment
  return encode(segments.map(pack))
}

export function decodeRow(row: Uint8Array): Segment[] {
  return segmentsOf(decode(row))
}

/** Like `decodeRow`, for a row that the store's client has decoded. */
export function segmentsOf(row: unknown): Segment[] {
  return (row as (Segment | StoredChunks)[]).map((stored) => {
    if ('type' in stored) return stored
    const [first, step, index, count, bytes] = stored
    return { type: 'chunks', first, step, index, count, bytes }
  })
}

/** Puts the header of a MessagePack array before the concatenated chunks, so that one call decodes them all. */
export function decodeChunks({ count, bytes }: ChunkBatch): unknown[] {
  const header = Uint8Array.of(MSGPACK_ARRAY_32, 0, 0, 0, 0)
  new DataView(header.buffer).setUint32(1, count)
  return decode(concatenate(header, bytes))
}

function revisionOf({ first: [revision] }: Segment): number {
  return revision
}

function concatenate(first: Uint8Array, second: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(first.length + second.length)
  bytes.set(first)
  bytes.set(second, first.length)
  return bytes
}

/** Joins neighboring chunks of one handler. Every event keeps its position. */
export function joinSegments(segments: readonly Segment[]): Segment[] {
  const joined: Segment[] = []
  for (const next of segments) {
    const last = joined.at(-1)
    const isContinued = last?.type === 'chunks' && next.type === 'chunks' && last.step === next.step
    // Chunks of one step under one revision come from one handler, because a change of handler takes a new commit.
    if (!isContinued || revisionOf(last) !== revisionOf(next)) joined.push(next)
    else {
      const bytes = concatenate(last.bytes, next.bytes)
      joined[joined.length - 1] = { ...last, count: last.count + next.count, bytes }
    }
  }
  return joined
}
