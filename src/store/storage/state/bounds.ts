import type { Span } from '../../../common/base/descriptor.js'
import type { StorageId } from '../../../common/base/ids.js'
import type { ChangeLogSpan, KeyBounds, StateSlice } from '../types.js'
import { changeLogKey, endOfStorage, startOfKey } from './keys.js'

// Converts spans of user keys and intervals of change logs to bounds on physical keys, the keys as LevelDB stores them
// (see keys.ts). A storage id is the node-local LevelDB key prefix under which one copy of a range's records is stored.

export type { KeyBounds }

/** The physical bounds of all MVCC records in a key span. */
export function recordBounds({ storage, span }: { storage: StorageId; span: Span }): KeyBounds {
  const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
  return { gte: startOfKey(storage, span.start), lt }
}

/** The physical bounds of the change log records with from < timestamp <= to. */
export function changeLogBounds({ range, from, to }: ChangeLogSpan): KeyBounds {
  return { gte: changeLogKey(range, from + 1), lt: changeLogKey(range, to + 1) }
}

export function boundsOf(slice: StateSlice): KeyBounds {
  return slice.kind === 'records' ? recordBounds(slice) : changeLogBounds(slice)
}

/** Bounds that contain exactly one physical key. */
export function singleKeyBounds(key: Uint8Array): KeyBounds {
  const lt = new Uint8Array(key.length + 1)
  lt.set(key)
  return { gte: key, lt }
}

/** The smallest bounds that contain all the given ones. */
export function enclosingBounds(all: readonly KeyBounds[]): KeyBounds {
  return all.reduce((a, b) => ({
    gte: Buffer.compare(a.gte, b.gte) < 0 ? a.gte : b.gte,
    lt: Buffer.compare(a.lt, b.lt) > 0 ? a.lt : b.lt,
  }))
}
