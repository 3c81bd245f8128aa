import { Packr } from 'msgpackr'
import type { RangeId } from '../../../common/base/ids.js'
import type { Lineage } from '../../kv/types.js'
import type { Checkpoint, VacatedSpan } from '../types.js'
import { dataView, getU64, setU64 } from './layout.js'

// No record structures, as with them a body would depend on what was packed before it.
const packr = new Packr({ useRecords: false })

/** Each packed checkpoint starts with the range whose birth record continues its lineage, or 0. */
const PAST_BYTES = 8

/**
 * Returns new memory, as pack gives a view of a buffer that it reuses. Contains only the first piece of the lineage:
 * the others are in birth records, which all ranges share.
 */
export function packCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const { bookkeeping } = checkpoint
  const lineage = bookkeeping.lineage && { ...bookkeeping.lineage, before: null }
  const packed = packr.pack({ ...checkpoint, bookkeeping: { ...bookkeeping, lineage } })
  const body = new Uint8Array(PAST_BYTES + packed.length)
  setU64(dataView(body), 0, bookkeeping.lineage?.before == null ? 0 : bookkeeping.lineage.range)
  body.set(packed, PAST_BYTES)
  return body
}

/** From a packed checkpoint: the range whose birth record continues its lineage, or null. */
export function pastIn(body: Uint8Array): RangeId | null {
  const range = getU64(dataView(body), 0)
  return range === 0 ? null : (range as RangeId)
}

/** `born`: returns the lineage that a range had when it was created. */
export function unpackCheckpoint(body: Uint8Array, born: (range: RangeId) => Lineage | null): Checkpoint {
  const checkpoint = packr.unpack(body.subarray(PAST_BYTES)) as Checkpoint
  const { bookkeeping } = checkpoint
  const past = pastIn(body)
  if (past === null || bookkeeping.lineage === null) return checkpoint
  return { ...checkpoint, bookkeeping: { ...bookkeeping, lineage: { ...bookkeeping.lineage, before: born(past) } } }
}

export function packVacated(vacated: VacatedSpan): Uint8Array {
  return new Uint8Array(packr.pack(vacated))
}

export function unpackVacated(body: Uint8Array): VacatedSpan {
  return packr.unpack(body) as VacatedSpan
}

export function packDisk(disk: string): Uint8Array {
  return new Uint8Array(Buffer.from(disk, 'utf8'))
}

export function unpackDisk(body: Uint8Array): string {
  return Buffer.from(body).toString('utf8')
}
