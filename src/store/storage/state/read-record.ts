import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { ChangeLogRecord, StateRecord, StoredValue } from '../../kv/types.js'
import { decodeChangeLogRecord } from '../codec/change-log.js'
import { decodeRecordValue } from '../codec/record.js'
import type { DbRow } from '../types.js'
import { decodeRecordKey } from './keys.js'

/** Decodes and verifies a record read from LevelDB. Throws CorruptionError, which names the record, or UnknownFormatError. */
export function readRecord(row: DbRow): StateRecord {
  try {
    const { key, version } = decodeRecordKey(row.key)
    const { codec, value, expiresAt } = decodeRecordValue(row.key, row.value)
    return { key, version, codec, value, expiresAt }
  } catch (error) {
    throw withKey(error, row)
  }
}

/** Decodes the results of seeks. If a row is invalid, returns its `decodeError` instead of throwing. */
export function readStored(rows: readonly (DbRow | null)[]): {
  decodeError: Error | null
  found: readonly (StoredValue | null)[]
} {
  try {
    const found = rows.map((row) => {
      if (row === null) return null
      const { version, value, codec, expiresAt } = readRecord(row)
      return { version, value, codec, expiresAt }
    })
    return { decodeError: null, found }
  } catch (decodeError) {
    return { decodeError: decodeError as Error, found: [] }
  }
}

/** Like `readRecord`, for a change log record. */
export function readChangeLogRecord(row: DbRow): ChangeLogRecord {
  try {
    return decodeChangeLogRecord(row.key, row.value)
  } catch (error) {
    throw withKey(error, row)
  }
}

/** Adds the row's key to a CorruptionError, so that the caller can locate the damage. */
function withKey(error: unknown, { key }: DbRow): unknown {
  return error instanceof CorruptionError ? new CorruptionError(error.message, key) : error
}
