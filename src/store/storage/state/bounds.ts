import type { Span } from '../../../common/base/descriptor.js'
import type { StorageId } from '../../../common/base/ids.js'
import type { KeyBounds, ChangeLogSpan, StateSlice } from '../types.js'
import { endOfStorage, changeLogKey, startOfKey } from './keys.js'

export type { KeyBounds }

export function recordBounds({ storage, span }: { storage: StorageId; span: Span }): KeyBounds {
  const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
  return { gte: startOfKey(storage, span.start), lt }
}

/** Journal keys with from < timestamp <= to. */
export function changeLogBounds({ range, from, to }: ChangeLogSpan): KeyBounds {
  return { gte: changeLogKey(range, from + 1), lt: changeLogKey(range, to + 1) }
}

export function boundsOf(piece: StateSlice): KeyBounds {
  return piece.kind === 'records' ? recordBounds(piece) : changeLogBounds(piece)
}

export function onlyKey(key: Uint8Array): KeyBounds {
  const lt = new Uint8Array(key.length + 1)
  lt.set(key)
  return { gte: key, lt }
}

/** From the first to the last key of all of them. */
export function hullOf(all: readonly KeyBounds[]): KeyBounds {
  return all.reduce((a, b) => ({
    gte: Buffer.compare(a.gte, b.gte) < 0 ? a.gte : b.gte,
    lt: Buffer.compare(a.lt, b.lt) > 0 ? a.lt : b.lt,
  }))
}
