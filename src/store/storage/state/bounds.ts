import type { Span } from '../../../common/base/descriptor.js'
import type { StorageId } from '../../../common/base/ids.js'
import type { Bounds, JournalSpan, StatePiece } from '../types.js'
import { endOfStorage, journalKey, startOfKey } from './keys.js'

export type { Bounds }

export function recordBounds({ storage, span }: { storage: StorageId; span: Span }): Bounds {
  const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
  return { gte: startOfKey(storage, span.start), lt }
}

/** Journal keys with from < timestamp <= to. */
export function journalBounds({ range, from, to }: JournalSpan): Bounds {
  return { gte: journalKey(range, from + 1), lt: journalKey(range, to + 1) }
}

export function boundsOf(piece: StatePiece): Bounds {
  return piece.kind === 'records' ? recordBounds(piece) : journalBounds(piece)
}

export function onlyKey(key: Uint8Array): Bounds {
  const lt = new Uint8Array(key.length + 1)
  lt.set(key)
  return { gte: key, lt }
}

/** From the first to the last key of all of them. */
export function hullOf(all: readonly Bounds[]): Bounds {
  return all.reduce((a, b) => ({
    gte: Buffer.compare(a.gte, b.gte) < 0 ? a.gte : b.gte,
    lt: Buffer.compare(a.lt, b.lt) > 0 ? a.lt : b.lt,
  }))
}
