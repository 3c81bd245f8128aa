import { encodeChangeLogRecord } from '../codec/change-log.js'
import { recordValueLength, writeRecordValue } from '../codec/record.js'
import type { DbRow, StateBatch } from '../types.js'
import { CHANGE_LOG_KEY_BYTES, recordKeyLength, writeChangeLogKey, writeRecordKey } from './keys.js'
import type { Overlay, OverlayRecord } from './write-buffer.js'

const VALUE_HEAD_BYTES = 4

export interface EncodedBatch {
  readonly puts: DbRow[]
  readonly records: readonly OverlayRecord[]
  readonly bytes: number
}

/**
 * Encodes the records of a batch into one buffer and adds them to the overlay, with values that are views of that
 * buffer. So records do not keep the whole log entry in memory. Overlay null: nobody reads the records before they are
 * in LevelDB. `allocate` returns a buffer of the given size.
 */
export function encodeBatch(
  batch: StateBatch,
  overlay: Overlay | null,
  allocate: (bytes: number) => Buffer = Buffer.allocUnsafe,
): EncodedBatch {
  let bytes = 0
  for (const { record } of batch.records) bytes += recordKeyLength(record.key) + recordValueLength(record)
  const slab = allocate(bytes)
  const puts: DbRow[] = []
  const records: OverlayRecord[] = []
  let keyAt = 0
  for (const { storage, record } of batch.records) {
    const valueAt = writeRecordKey(slab, keyAt, { storage, key: record.key, version: record.version })
    const end = writeRecordValue(slab, { keyAt, valueAt }, record)
    puts.push({ key: slab.subarray(keyAt, valueAt), value: slab.subarray(valueAt, end) })
    const from = valueAt + VALUE_HEAD_BYTES
    const value = record.value === null ? null : slab.subarray(from, from + record.value.length)
    if (overlay !== null) records.push(overlay.add(storage, record, value))
    keyAt = end
  }
  for (const { range, record } of batch.changeLogs) {
    const key = writeChangeLogKey(Buffer.allocUnsafe(CHANGE_LOG_KEY_BYTES), range, record.timestamp)
    const value = encodeChangeLogRecord(key, record)
    puts.push({ key, value })
    bytes += key.length + value.length
  }
  return { puts, records, bytes }
}
