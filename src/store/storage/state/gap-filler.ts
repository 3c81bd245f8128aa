import type { StorageId } from '../../../common/base/ids.js'
import { isBefore } from '../../../common/base/span.js'
import type { GapFill, GapFiller, StateDb, StateSlice } from '../types.js'
import { boundsOf, recordBounds } from './bounds.js'
import type { GapIndex } from './gaps.js'
import type { GarbageCollector } from './garbage-collector.js'
import type { SnapshotIngester } from './ingest.js'
import { afterVersion, recordKey, startOfStorage, versionOf } from './keys.js'

/**
 * Writes records fetched from other replicas into gaps, the key intervals in which corruption has destroyed the local
 * records. A gap stays recorded until its repair is durable, so a crash only restarts the repair.
 *
 * Some of the fetched records may have been garbage-collected here earlier. Rewriting a deleted key during a read can
 * trigger a LevelDB bug (see `ReadBarrier`), so reads are blocked during these writes.
 */
export class StateGapFiller implements GapFiller {
  readonly #db: Pick<StateDb, 'gaps' | 'markRepaired'>
  readonly #gaps: GapIndex
  readonly #collector: GarbageCollector
  readonly #ingester: SnapshotIngester

  constructor(deps: {
    db: Pick<StateDb, 'gaps' | 'markRepaired'>
    gaps: GapIndex
    collector: GarbageCollector
    ingest: SnapshotIngester
  }) {
    this.#db = deps.db
    this.#gaps = deps.gaps
    this.#collector = deps.collector
    this.#ingester = deps.ingest
  }

  get isEmpty(): boolean {
    return this.#gaps.isEmpty
  }

  missing(slices: readonly StateSlice[]): readonly StateSlice[] {
    return this.#gaps.within(slices)
  }

  readablePrefix<Slice extends StateSlice>(slice: Slice): Slice | null {
    return this.missing([slice]).reduce<Slice | null>((rest, gap) => rest && prefixBefore(rest, gap), slice)
  }

  /** Whether a single gap covers every record under this storage id (the key prefix of one copy of a range). */
  lacksAll(storage: StorageId): boolean {
    const [start, end] = [startOfStorage(storage), startOfStorage(storage + 1)]
    return this.#db.gaps.some(({ from, to }) => Buffer.compare(from, start) <= 0 && Buffer.compare(to, end) >= 0)
  }

  /**
   * Makes the local records between `after` and `next` match a fetched page. It first deletes the local records that
   * the page lacks, except for versions above `upTo`, which the page does not cover. Then it writes the page.
   */
  fill({ storage, span, after, next, upTo, records }: GapFill, done: () => void): void {
    const lt = next === null ? recordBounds({ storage, span }).lt : afterVersion(storage, next)
    const kept = new Set(records.map(({ key, version }) => binaryString(recordKey(storage, key, version))))
    const shouldKeep = (key: Uint8Array): boolean => versionOf(key) > upTo || kept.has(binaryString(key))
    this.#collector.clear({ gte: afterVersion(storage, after), lt }, shouldKeep, () => {
      const batch = { records: records.map((record) => ({ storage, record })), changeLogs: [] }
      this.#ingester.write(batch, done, { alone: true })
    })
  }

  /** Clears the gaps in the repaired `slices`, and any other gap that affects none of the `needed` data. */
  markFilled(slices: readonly StateSlice[], needed: readonly StateSlice[]): void {
    this.#db.markRepaired({ filled: slices.map(boundsOf), needed: needed.map(boundsOf) })
  }
}

/** Returns the part of the slice that precedes the gap, or null if there is none. */
function prefixBefore<Slice extends StateSlice>(slice: Slice, gap: StateSlice): Slice | null {
  if (slice.kind === 'changeLog' && gap.kind === 'changeLog') {
    if (gap.from <= slice.from) return null
    return gap.from < slice.to ? { ...slice, to: gap.from } : slice
  }
  if (slice.kind !== 'records' || gap.kind !== 'records') return slice
  const { start, end } = slice.span
  if (gap.span.start <= start) return null
  return isBefore(gap.span.start, end) ? { ...slice, span: { start, end: gap.span.start } } : slice
}

function binaryString(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}
