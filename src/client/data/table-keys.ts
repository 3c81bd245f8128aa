import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import { encodeKey } from './keys.js'

/** All keys of tables begin with this element. See `TableLayout`. */
export const TABLE_KEY_TAG = '$table'

const TABLES_PREFIX = encodeKey([TABLE_KEY_TAG])
// These patterns match the encoded elements that follow the tag, beginning with the table's name.
// biome-ignore lint/suspicious/noControlCharactersInRegex: these bytes delimit the strings of an encoded tuple.
const ROW_ENTRY_OR_DESCRIPTOR = /^\x05[^\0]+\0\x05(row\0|index\0|schema\0$)/
// biome-ignore lint/suspicious/noControlCharactersInRegex: as above.
const INSIDE_TABLE = /^\x05[^\0]+\0[^\xff]/

/** @throws HoldfastError `INVALID_ARGUMENT` for a table's row, index entry or descriptor, which must change together. */
export function expectNoTableKey(key: Key): Key {
  expectNoMatch(key, ROW_ENTRY_OR_DESCRIPTOR)
  return key
}

/** @throws HoldfastError `INVALID_ARGUMENT` if a span with this bound would contain only a part of a table. */
export function expectBoundOutsideTables(bound: Key): void {
  expectNoMatch(bound, INSIDE_TABLE)
}

function expectNoMatch(key: Key, pattern: RegExp): void {
  if (!key.startsWith(TABLES_PREFIX) || !pattern.test(key.slice(TABLES_PREFIX.length))) return
  const advice = "use the table's own methods, or deleteRange(table.span) to delete all of it"
  const message = `${formatKey(key)} belongs to a table, and a plain write would bypass its indexes; ${advice}`
  throw new HoldfastError('INVALID_ARGUMENT', message)
}
