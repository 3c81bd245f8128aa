import { encodeChangeLogRecord } from '../codec/change-log.js'
import { recordValueLength, writeRecordValue } from '../codec/record.js'
import type { DbRow, StateBatch } from '../types.js'
import { CHANGE_LOG_KEY_BYTES, recordKeyLength, writeChangeLogKey, writeRecordKey } from './keys.js'
import type { BufferedRecord, WriteBuffer } from './write-buffer.js'

/** In a stored value, this many bytes precede the user's value (see codec/record.ts). */
const VALUE_HEADER_BYTES = 4

export interface EncodedStateBatch {
  /** The rows to write to LevelDB. */
  readonly puts: DbRow[]
  /** The records added to the write buffer, which serves reads until `puts` are in LevelDB. */
  readonly records: readonly BufferedRecord[]
  readonly bytes: number
}

/**
 * Encodes a batch as database rows. The MVCC records share one buffer from `allocate`, and are added to the write
 * buffer with values that point into it, so that they do not keep the whole Raft entry in memory. Pass a null
 * `writeBuffer` if nothing reads the records before they reach LevelDB.
 */
export function encodeBatch(
  batch: StateBatch,
  writeBuffer: WriteBuffer | null,
  allocate: (bytes: number) => Buffer = Buffer.allocUnsafe,
): EncodedStateBatch {
  let bytes = 0
  for (const { record } of batch.records) bytes += recordKeyLength(record.key) + recordValueLength(record)
  const slab = allocate(bytes)
  const puts: DbRow[] = []
  const records: BufferedRecord[] = []
  let keyAt = 0
  for (const { storage, record } of batch.records) {
    const valueAt = writeRecordKey(slab, keyAt, { storage, key: record.key, version: record.version })
    const end = writeRecordValue(slab, { keyAt, valueAt }, record)
    puts.push({ key: slab.subarray(keyAt, valueAt), value: slab.subarray(valueAt, end) })
    const from = valueAt + VALUE_HEADER_BYTES
    const value = record.value === null ? null : slab.subarray(from, from + record.value.length)
    if (writeBuffer !== null) records.push(writeBuffer.add(storage, record, value))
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
