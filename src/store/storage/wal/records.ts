import type { LogIndex, RangeId, ReplicaId, StorageId, Term, Version } from '../../../common/base/ids.js'
import type { Ancestor } from '../../kv/types.js'
import type { Entry, HardState } from '../../raft/types.js'
import type { NodeRecord, VacatedSpan } from '../types.js'
import { type MergesBody, packMerges, packToken, packVacated, unpackToken } from './bodies.js'
import type { TocRow } from './layout.js'

// Builds and decodes each type of WAL record. All types share one fixed-size row, whose fields are named after those of
// a Raft entry: `index`, `term` and `timestamp`. The other types store their own numbers in those fields, as each
// function describes.

/** A WAL record: its row in the table of contents, and its body. */
export interface WalRecord extends TocRow {
  readonly body: Uint8Array
}

/**
 * The body of records that fit entirely in their row. Each batch stores its table of contents twice, so these records
 * survive corruption of either copy.
 */
const NO_BODY = new Uint8Array(0)

/**
 * Entry and hard state records, which every write creates. This is a class for speed: as object literals they got a
 * deprecated V8 hidden class, and migrating each object took longer than encoding it.
 */
class HotPathRecord implements WalRecord {
  readonly type: TocRow['type']
  readonly range: number
  readonly body: Uint8Array
  readonly length: number
  readonly kind: TocRow['kind']
  readonly index: number
  readonly term: number
  readonly timestamp: number

  constructor(type: TocRow['type'], range: number, row: Omit<TocRow, 'type' | 'range' | 'length'>, body: Uint8Array) {
    this.type = type
    this.range = range
    this.body = body
    this.length = body.length
    this.kind = row.kind
    this.index = row.index
    this.term = row.term
    this.timestamp = row.timestamp
  }
}

export function entryRecord(type: 'entry' | 'repair', range: RangeId, entry: Entry): WalRecord {
  return new HotPathRecord(type, range, entry, entry.payload)
}

/** Stores the commit index in `index` and the vote in `timestamp`. */
export function hardStateRecord(range: number, { term, vote, commit }: HardState): WalRecord {
  return new HotPathRecord('hardState', range, { kind: null, index: commit, term, timestamp: vote ?? 0 }, NO_BODY)
}

export function hardStateOf({ index, term, timestamp }: TocRow): HardState {
  const vote = timestamp === 0 ? null : (timestamp as ReplicaId)
  return { term: term as Term, vote, commit: index as LogIndex }
}

/**
 * Stores the truncation point in `index` and `term`, and the Raft log's last index in `timestamp`. An empty body
 * records that the checkpoint was lost to corruption.
 */
export function checkpointRecord(
  range: number,
  { truncated, last, body }: { truncated: { index: number; term: number }; last: number; body: Uint8Array },
): WalRecord {
  const { index, term } = truncated
  return { type: 'checkpoint', kind: null, range, index, term, timestamp: last, length: body.length, body }
}

export const LOST_CHECKPOINT = NO_BODY

/** Records that `range` was split from range `index`, whose change log up to `timestamp` is part of its history. */
export function lineageRecord(range: RangeId, { range: index, to: timestamp }: Ancestor): WalRecord {
  return { type: 'lineage', kind: null, range, index, term: 0, timestamp, length: 0, body: NO_BODY }
}

export function lineageLinkOf({ index, timestamp }: TocRow): Ancestor {
  return { range: index as RangeId, to: timestamp as Version }
}

/**
 * Stores the next storage id in `index`, the incarnation counter in `term`, the state store's sync marker in
 * `timestamp`, the range watermark or 0 in `range`, and the directory token in the body.
 */
export function nodeRecord(node: NodeRecord): WalRecord {
  const { nextStorage, directoryToken, incarnationCounter, stateMarker, rangeWatermark = 0 } = node
  const body = packToken(directoryToken)
  const row = { index: nextStorage, term: incarnationCounter, timestamp: stateMarker, length: body.length, body }
  return { type: 'node', kind: null, range: rangeWatermark, ...row }
}

/** Decodes a node record. If its body is corrupt (null), the previous directory token is kept. */
export function nodeOf(
  { range, index, term, timestamp }: TocRow,
  body: Uint8Array | null,
  previous: NodeRecord,
): NodeRecord {
  const directoryToken = body === null ? previous.directoryToken : unpackToken(body)
  const node = { nextStorage: index as StorageId, directoryToken, incarnationCounter: term, stateMarker: timestamp }
  return range === 0 ? node : { ...node, rangeWatermark: range as RangeId }
}

/**
 * Records that the range's replica was removed. Stores the lowest replica id allowed from now on in `index`, and the
 * span that the replica covered, if given, in the body.
 *
 * `term` holds the mode. The original record ('drop', 0) discards the range's data. The copy at the start of each later
 * segment ('preamble', 1) does not, because the range may have a new replica on this node by then.
 */
export function tombstoneRecord(
  range: number,
  minReplicaId: ReplicaId,
  mode: 'drop' | 'preamble',
  vacated?: VacatedSpan,
): WalRecord {
  const term = mode === 'drop' ? 0 : 1
  const body = vacated === undefined ? NO_BODY : packVacated(vacated)
  return { type: 'tombstone', kind: null, range, index: minReplicaId, term, timestamp: 0, length: body.length, body }
}

/**
 * Records the merged spans, and the ranges whose tombstones they replace. Stores the highest id of all ranges that were
 * ever forgotten in `range`, where it survives a corrupt body.
 */
export function mergesRecord(highestForgotten: number, merges: MergesBody): WalRecord {
  const body = packMerges(merges)
  const row = { range: highestForgotten, index: 0, term: 0, timestamp: 0, length: body.length }
  return { type: 'merges', kind: null, ...row, body }
}

export function isDrop({ term }: TocRow): boolean {
  return term === 0
}
