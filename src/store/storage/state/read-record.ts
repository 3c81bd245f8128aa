import type { JournalRecord, StateRecord, Stored } from '../../kv/types.js'
import { DamagedError } from '../../../common/protocol/log/errors.js'
import { decodeJournal } from '../codec/journal.js'
import { decodeRecordValue } from '../codec/record.js'
import type { DbPut } from '../types.js'
import { decodeRecordKey } from './keys.js'

/** Decodes and verifies a record read from LevelDB. Throws DamagedError, which names the record, or UnknownFormatError. */
export function readRecord(found: DbPut): StateRecord {
  return verified(found, () => {
    const { key, version } = decodeRecordKey(found.key)
    const { codec, value } = decodeRecordValue(found.key, found.value)
    return { key, version, codec, value }
  })
}

/** Decodes rows read from LevelDB; `refused`: why one of them is invalid. */
export function readStored(rows: readonly (DbPut | null)[]): {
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
export function readJournalRecord(found: DbPut): JournalRecord {
  return verified(found, () => decodeJournal(found.key, found.value))
}

function verified<T>({ key }: DbPut, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof DamagedError) throw new DamagedError(error.message, key)
    throw error
  }
}
