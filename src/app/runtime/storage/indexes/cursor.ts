/**
 * The paging cursors of an index of entities. A cursor holds the key of the last entry that was read, and that key
 * contains the index's id. Rebuilding an index gives it a new id, which would invalidate all cursors. So in a cursor,
 * the id is replaced by a hash of the index's name and sort fields (`on`), which a rebuild does not change.
 */

import { encodeScanCursor, spanAfterCursor } from '../../../../client/scans/cursor.js'
import type { Key } from '../../../../common/base/ids.js'
import type { AnyQuery, BoundedSpan } from '../../../../common/base/index-keys.js'
import { rowSpan } from '../../../model/entity/collections/as-index.js'
import type { RegisteredIndex } from '../../../model/entity/indexes/catalog.js'
import { entrySpan } from '../../../model/entity/indexes/rows.js'
import { type EntityKey, hash, type ShardKey } from '../../../model/entity/rows.js'

/** A watcher sends this to say that it has loaded a list to its end, because the last page has no cursor. */
export const END_CURSOR = 'end'

export class IndexCursors {
  readonly #storedPrefix: string
  readonly #cursorPrefix: string

  constructor(
    type: Pick<ShardKey, 'app' | 'type'> & { readonly owner?: EntityKey },
    { id, name, on }: Pick<RegisteredIndex, 'id' | 'name' | 'on'>,
  ) {
    // Keys are encoded as strings. Without its last byte, the start of the index's span is a prefix of all its entries.
    const prefixOf = (indexId: number) =>
      (type.owner ? rowSpan(type.owner, name, indexId, []) : entrySpan(type, indexId, [])).start.slice(0, -1)
    this.#storedPrefix = prefixOf(id)
    this.#cursorPrefix = prefixOf(hash(JSON.stringify([name, on])))
  }

  /** Encodes the position after an entry. */
  after(key: Key, reverse: boolean): string {
    return encodeScanCursor(this.#toCursorKey(key), reverse)
  }

  /**
   * Returns the part of a query's span that follows its cursor.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if the cursor belongs to another query or index.
   */
  unread(span: BoundedSpan, { cursor = null, reverse = false }: AnyQuery): BoundedSpan {
    if (cursor === null) return span
    const whole = { start: this.#toCursorKey(span.start), end: this.#toCursorKey(span.end) }
    const { start, end } = spanAfterCursor(whole, cursor, reverse)
    return { start: this.#toStoredKey(start), end: this.#toStoredKey(end ?? whole.end) }
  }

  /**
   * Returns the key of the last entry that was read before `cursor`. For `END_CURSOR`, it returns the span's far bound.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if the cursor belongs to another query or index.
   */
  lastKeyOf(span: BoundedSpan, cursor: string, reverse: boolean): Key {
    if (cursor === END_CURSOR) return reverse ? span.start : span.end
    const { start, end } = this.unread(span, { cursor, reverse })
    // Going forward, the unread span starts at the cursor's key followed by a zero byte.
    return reverse ? end : (start.slice(0, -1) as Key)
  }

  #toCursorKey(key: Key): Key {
    return (this.#cursorPrefix + key.slice(this.#storedPrefix.length)) as Key
  }

  #toStoredKey(key: Key): Key {
    return (this.#storedPrefix + key.slice(this.#cursorPrefix.length)) as Key
  }
}
