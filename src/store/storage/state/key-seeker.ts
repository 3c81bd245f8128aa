import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import { commonPrefixLength, contains, isValid, prefixEnd } from '../../../common/base/span.js'
import type { StateRecord } from '../../kv/types.js'
import type { Seek, StateDb } from '../types.js'
import { nextKey } from './empty-spans.js'
import { endOfKey, endOfStorage, recordKey, startOfKey } from './keys.js'
import { readRecord } from './read-record.js'

/** Concurrent seeks. This bounds memory, since each may find a value of the maximum size. */
const SEEKS_MAX = 16
/** How far the seeker reads ahead of its caller, who may never ask for those keys. */
const AHEAD_KEYS_MAX = 128
const AHEAD_BYTES_MAX = 256 * 1024

/** A key's newest record, and the one that is visible at the scan's version. */
export interface ResolvedKey {
  readonly kind: 'resolved'
  readonly key: Key
  readonly newest: StateRecord | null
  readonly visible: StateRecord | null
}

/** What remains of a span, in the order of the scan. Each part but a resolved key needs a seek. */
export type SpanPart =
  /** `previous` is a key that was found shortly before the span. */
  | { readonly kind: 'unread'; readonly span: Span; readonly previous: Key | null }
  /** A reverse scan meets the oldest record of a key first, so the newest is not known yet. */
  | { readonly kind: 'found'; readonly key: Key }
  | { readonly kind: 'tooNew'; readonly newest: StateRecord }
  | ResolvedKey

type PendingPart = Exclude<SpanPart, ResolvedKey>

interface SeekerOptions {
  readonly storage: StorageId
  readonly at: Version
  readonly reverse: boolean
}

/**
 * Finds the keys of a span by seeking from each to the next, so that their old versions are never read.
 *
 * Most of a seek's time is its trip to the thread pool, which concurrent seeks share. But a seek needs the key before
 * it. So the seeker divides the span as it goes: after `user/120` and `user/121`, one sequence of seeks continues with
 * `user/12…`, and another begins at `user/13`. Any boundary is correct, and a bad one costs a seek that finds nothing.
 */
export class KeySeeker {
  readonly #db: Pick<StateDb, 'seek'>
  readonly #options: SeekerOptions
  #parts: SpanPart[]

  constructor(db: Pick<StateDb, 'seek'>, options: SeekerOptions, parts: readonly SpanPart[]) {
    this.#db = db
    this.#options = options
    this.#parts = [...parts]
  }

  get isDone(): boolean {
    return this.#parts.length === 0
  }

  /** Returns the next key, or null if that needs another `advance`. */
  take(): ResolvedKey | null {
    const [first] = this.#parts
    if (first?.kind !== 'resolved') return null
    this.#parts.shift()
    return first
  }

  /** Makes one round of concurrent seeks, for about the next `keysMax` keys. */
  advance(keysMax: number, done: (error: Error | null, cost: { seeks: number; bytes: number }) => void): void {
    const pending = this.#nextPending(Math.min(keysMax, AHEAD_KEYS_MAX))
    const cost = { seeks: pending.length, bytes: 0 }
    const seeks = pending.map((part) => this.#seekOf(part))
    this.#db.seek(seeks, (error, rows) => {
      if (error !== null) return done(error, cost)
      let records: (StateRecord | null)[]
      try {
        records = rows.map((row) => row && readRecord(row))
      } catch (decodeError) {
        return done(decodeError as Error, cost)
      }
      for (const row of rows) if (row !== null) cost.bytes += row.key.length + row.value.length
      for (const [index, part] of pending.entries())
        this.#parts.splice(this.#parts.indexOf(part), 1, ...this.#replace(part, records[index]!))
      done(null, cost)
    })
  }

  #nextPending(partsMax: number): PendingPart[] {
    const pending: PendingPart[] = []
    let bytes = 0
    for (const part of this.#parts.slice(0, partsMax)) {
      if (part.kind === 'resolved') bytes += (part.visible?.value?.length ?? 0) + (part.newest?.value?.length ?? 0)
      else pending.push(part)
      if (pending.length === SEEKS_MAX || bytes >= AHEAD_BYTES_MAX) break
    }
    return pending
  }

  #seekOf(part: PendingPart): Seek {
    const { storage, at, reverse } = this.#options
    switch (part.kind) {
      case 'unread': {
        const { start, end } = part.span
        const lt = end === null ? endOfStorage(storage) : startOfKey(storage, end)
        return { gte: startOfKey(storage, start), lt, reverse }
      }
      case 'found':
        return { gte: startOfKey(storage, part.key), lt: endOfKey(storage, part.key) }
      case 'tooNew':
        return { gte: recordKey(storage, part.newest.key, at), lt: endOfKey(storage, part.newest.key) }
    }
  }

  /** Returns what a part becomes, given the record that its seek has found. */
  #replace(part: PendingPart, record: StateRecord | null): SpanPart[] {
    switch (part.kind) {
      case 'unread': {
        if (record === null) return []
        const { key } = record
        const first: SpanPart = this.#options.reverse ? { kind: 'found', key } : this.#withNewest(key, record)
        const rest = this.#divide(spanBeyond(part.span, key, this.#options), { key, previous: part.previous })
        return [first, ...rest.filter(isValid).map((span): SpanPart => ({ kind: 'unread', span, previous: key }))]
      }
      case 'found':
        return [this.#withNewest(part.key, record)]
      case 'tooNew':
        return [{ kind: 'resolved', key: part.newest.key, newest: part.newest, visible: record }]
    }
  }

  #withNewest(key: Key, newest: StateRecord | null): SpanPart {
    if (newest !== null && newest.version > this.#options.at) return { kind: 'tooNew', newest }
    return { kind: 'resolved', key, newest, visible: newest }
  }

  /** Divides a span where the prefix ends that the last two keys before it share. */
  #divide(span: Span, { key, previous }: { key: Key; previous: Key | null }): Span[] {
    if (previous === null) return [span]
    const { reverse } = this.#options
    const prefix = key.slice(0, commonPrefixLength(key, previous)) as Key
    const boundary = reverse ? prefix : prefixEnd(prefix)
    if (boundary === null || !contains(span, boundary)) return [span]
    const lower = { start: span.start, end: boundary }
    const upper = { start: boundary, end: span.end }
    return reverse ? [upper, lower] : [lower, upper]
  }
}

/** The part of a span that a scan reads after `key`. */
export function spanBeyond(span: Span, key: Key, { reverse }: { readonly reverse: boolean }): Span {
  return reverse ? { start: span.start, end: key } : { start: nextKey(key), end: span.end }
}
