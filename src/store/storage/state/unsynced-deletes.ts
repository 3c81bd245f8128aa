import type { Key, StorageId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'

interface DeletedSpan {
  readonly start: Key
  /** Exclusive. */
  readonly end: Key
}

/**
 * Tracks the key spans in which garbage collection has deleted records since the last completed sync.
 *
 * A power failure can undo an unsynced delete yet preserve a later one. If it undid the delete of an old value but not
 * that of the MVCC tombstone above it, the key would reappear. So `GcPass` keeps the tombstones in these spans until a
 * sync that started after the deletes has completed.
 */
export class UnsyncedDeletes {
  #sinceLastSync: Map<StorageId, DeletedSpan[]> = new Map()
  /** One map for each sync in progress, holding the deletes that it will make durable. */
  readonly #covered = new Set<Map<StorageId, DeletedSpan[]>>()
  readonly #limits: Limits

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Records deletes in a span. Too many spans are merged into one, which is safe: it only keeps more tombstones. */
  add(storage: StorageId, span: DeletedSpan): void {
    const spans = appendMerging(this.#sinceLastSync.get(storage) ?? [], span)
    this.#sinceLastSync.set(
      storage,
      this.#limits.exceeds('unsyncedSpansMax', spans.length) ? [enclosingSpan(spans)] : spans,
    )
  }

  /** Returns a predicate that tells whether a key had unsynced deletes at the time of this call. */
  snapshot(storage: StorageId): (key: Key) => boolean {
    const spans = [this.#sinceLastSync, ...this.#covered].flatMap((map) => map.get(storage) ?? [])
    return (key) => spans.some(({ start, end }) => start <= key && key < end)
  }

  /** Call this when a sync starts, and call the returned function when it has completed. */
  beginSync(): () => void {
    const covered = this.#sinceLastSync
    this.#sinceLastSync = new Map()
    this.#covered.add(covered)
    return () => this.#covered.delete(covered)
  }
}

/** Appends a span, merging it with the last one if they touch. They usually do, because GC passes run in key order. */
function appendMerging(spans: readonly DeletedSpan[], span: DeletedSpan): DeletedSpan[] {
  const last = spans.at(-1)
  if (last === undefined || span.start > last.end || span.end < last.start) return [...spans, span]
  return [...spans.slice(0, -1), enclosingSpan([last, span])]
}

function enclosingSpan(spans: readonly DeletedSpan[]): DeletedSpan {
  return spans.reduce((a, b) => ({
    start: a.start < b.start ? a.start : b.start,
    end: a.end > b.end ? a.end : b.end,
  }))
}
