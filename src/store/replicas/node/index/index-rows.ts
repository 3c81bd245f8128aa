import type { Span } from '../../../../common/base/descriptor.js'
import type { StorageId, Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { intersection, isValid } from '../../../../common/base/span.js'
import type { Row } from '../../../../common/protocol/rows.js'
import { counterKey, DESCRIPTOR_SPAN, NODE_SPAN, SETTINGS_SPAN } from '../../../kv/meta.js'
import type { StateStore } from '../../../storage/types.js'

/** The counter of range ids is the last key before the descriptors, so one scan reads both. */
const RANGES_SPAN: Span = { start: counterKey('range'), end: DESCRIPTOR_SPAN.end }

/**
 * Reads the range counter, descriptors, nodes and settings of the meta range, as of version `from.at`. `from.storage`
 * is the LevelDB key prefix of the local replica. `done` gets null if a record is corrupt. Permanently lost records are
 * skipped.
 */
export function readIndex(
  { state, limits }: { readonly state: Pick<StateStore, 'scan'>; readonly limits: Limits },
  from: { storage: StorageId; at: Version; span: Span },
  done: (rows: readonly Row[] | null) => void,
): void {
  const rows: Row[] = []
  const spans = [RANGES_SPAN, NODE_SPAN, SETTINGS_SPAN].flatMap((span) => intersection(span, from.span) ?? [])
  const load = (span: Span): void => {
    const page = { storage: from.storage, span, at: from.at, reverse: false, keysOnly: false }
    state.scan({ ...page, limit: limits.scanRowsMax, bytesMax: limits.scanBytesMax }, (found, next) => {
      // Null rows mean corruption. If `next` is set too, the data up to that key is permanently lost, so resume there.
      if (found === null && next === null) return done(null)
      rows.push(...(found ?? []))
      const left = next === null ? null : { start: next, end: span.end }
      const rest = left !== null && isValid(left) ? left : spans.shift()
      if (rest === undefined) done(rows)
      else load(rest)
    })
  }
  load(spans.shift() ?? DESCRIPTOR_SPAN)
}
