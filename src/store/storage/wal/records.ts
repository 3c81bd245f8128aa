import type { LogIndex, RangeId, ReplicaId, StorageId, Term, Version } from '../../../common/base/ids.js'
import type { LineagePiece } from '../../kv/types.js'
import type { Entry, HardState } from '../../raft/types.js'
import type { NodeRecord, VacatedSpan } from '../types.js'
import { packDisk, packVacated, unpackDisk } from './bodies.js'
import type { Row } from './layout.js'

/** A row with its body. */
export interface LogRecord extends Row {
  readonly body: Uint8Array
}

/**
 * For records that are completely in the table of contents. The log has two copies of that, so a single damaged byte
 * does no harm.
 */
const NO_BODY = new Uint8Array(0)

/**
 * The records that every entry causes. As object literals they got a hidden class that V8 had already replaced, and each was
 * migrated at its first use, which took longer than encoding it.
 */
class FrequentRecord implements LogRecord {
  readonly type: Row['type']
  readonly range: number
  readonly body: Uint8Array
  readonly length: number
  readonly kind: Row['kind']
  readonly index: number
  readonly term: number
  readonly timestamp: number

  constructor(type: Row['type'], range: number, row: Omit<Row, 'type' | 'range' | 'length'>, body: Uint8Array) {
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

export function entryRecord(type: 'entry' | 'repair', range: RangeId, entry: Entry): LogRecord {
  return new FrequentRecord(type, range, entry, entry.payload)
}

/** `index` is the commit index, `timestamp` the vote. */
export function hardStateRecord(range: number, { term, vote, commit }: HardState): LogRecord {
  return new FrequentRecord('hardState', range, { kind: null, index: commit, term, timestamp: vote ?? 0 }, NO_BODY)
}

export function hardStateOf({ index, term, timestamp }: Row): HardState {
  const vote = timestamp === 0 ? null : (timestamp as ReplicaId)
  return { term: term as Term, vote, commit: index as LogIndex }
}

/**
 * `index` and `term` are the truncation point, `timestamp` is the last index of the range's log after it. An empty body
 * means that the checkpoint was damaged.
 */
export function checkpointRecord(
  range: number,
  { truncated, last, body }: { truncated: { index: number; term: number }; last: number; body: Uint8Array },
): LogRecord {
  const { index, term } = truncated
  return { type: 'checkpoint', kind: null, range, index, term, timestamp: last, length: body.length, body }
}

export const FORGOTTEN_CHECKPOINT = NO_BODY

/** The range was split from range `index`, whose journal up to `timestamp` is part of its history. */
export function birthRecord(range: RangeId, { range: index, to: timestamp }: LineagePiece): LogRecord {
  return { type: 'birth', kind: null, range, index, term: 0, timestamp, length: 0, body: NO_BODY }
}

export function birthOf({ index, timestamp }: Row): LineagePiece {
  return { range: index as RangeId, to: timestamp as Version }
}

/**
 * `index` is the next storage id, `term` the number of the boot, `timestamp` the marker of the state store; the body
 * identifies the disk.
 */
export function nodeRecord({ nextStorage, directoryToken, incarnationCounter, stateMarker }: NodeRecord): LogRecord {
  const body = packDisk(directoryToken)
  const row = { index: nextStorage, term: incarnationCounter, timestamp: stateMarker, length: body.length, body }
  return { type: 'node', kind: null, range: 0, ...row }
}

/** `body` null: it is damaged. */
export function nodeOf({ index, term, timestamp }: Row, body: Uint8Array | null, before: NodeRecord): NodeRecord {
  const directoryToken = body === null ? before.directoryToken : unpackDisk(body)
  return { nextStorage: index as StorageId, directoryToken, incarnationCounter: term, stateMarker: timestamp }
}

/**
 * `index` is the lowest replica id allowed from now on. `term` is 1 if the record only repeats that at the start of a
 * segment: then it does not drop the data of a newer replica. The body, if any, is what was vacated.
 */
export function tombstoneRecord(
  range: number,
  lowest: ReplicaId,
  how: 'drop' | 'remember',
  vacated?: VacatedSpan,
): LogRecord {
  const term = how === 'drop' ? 0 : 1
  const body = vacated === undefined ? NO_BODY : packVacated(vacated)
  return { type: 'tombstone', kind: null, range, index: lowest, term, timestamp: 0, length: body.length, body }
}

export function isDrop({ term }: Row): boolean {
  return term === 0
}
