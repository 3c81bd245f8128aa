import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import { encodeKey } from './keys.js'

/** All keys of tables begin with this element. See `TableLayout`. */
export const TABLE_KEY_TAG = '$table'

const TABLES_PREFIX = encodeKey([TABLE_KEY_TAG])
/** Matches the encoded elements that follow the tag in the key of a row: the table's name, and 'row'. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these bytes delimit the strings of an encoded tuple.
const NAME_AND_ROW = /^\x05[^\0]+\0\x05row\0/

/** @throws HoldfastError `INVALID_ARGUMENT` for the key of a table's row, because a plain write bypasses the indexes. */
export function expectNoTableRow(key: Key): Key {
  if (!key.startsWith(TABLES_PREFIX) || !NAME_AND_ROW.test(key.slice(TABLES_PREFIX.length))) return key
  const advice = "use the table's own methods, or deleteRange(table.span) to delete all of it"
  const message = `${formatKey(key)} belongs to the rows of a table, and a plain write would bypass its indexes; ${advice}`
  throw new HoldfastError('INVALID_ARGUMENT', message)
}
