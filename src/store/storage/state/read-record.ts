import type { JournalRecord, StateRecord, Stored } from '../../kv/types.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { decodeChangeLogRecord } from '../codec/change-log.js'
import { decodeRecordValue } from '../codec/record.js'
import type { DbRow } from '../types.js'
import { decodeRecordKey } from './keys.js'

/** Decodes and verifies a record read from LevelDB. Throws CorruptionError, which names the record, or UnknownFormatError. */
export function readRecord(found: DbRow): StateRecord {
  return verified(found, () => {
    const { key, version } = decodeRecordKey(found.key)
    const { codec, value } = decodeRecordValue(found.key, found.value)
    return { key, version, codec, value }
  })
}

/** Decodes rows read from LevelDB; `refused`: why one of them is invalid. */
export function readStored(rows: readonly (DbRow | null)[]): {
  refused: Error | null
  found: readonly (Stored | null)[]
} {
  try {
    const found = rows.map((row) => {
      if (row === null) return null
      const { version, value, codec } = readRecord(row)
      return { version, value, codec }
    })
    return { refused: null, found }
  } catch (refused) {
    return { refused: refused as Error, found: [] }
  }
}

/** The same for a journal record. */
export function readChangeLogRecord(found: DbRow): JournalRecord {
  return verified(found, () => decodeChangeLogRecord(found.key, found.value))
}

function verified<T>({ key }: DbRow, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof CorruptionError) throw new CorruptionError(error.message, key)
    throw error
  }
}
