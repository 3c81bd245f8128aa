import { changesBetween, watchKeysAfter } from '../../../../client/changes/after-version.js'
import { scanAtVersion } from '../../../../client/scans/at-version.js'
import type { RowPage } from '../../../../client/tables/types.js'
import type { Key, Version } from '../../../../common/base/ids.js'
import { type AnyQuery, pageLimitOf } from '../../../../common/base/index-keys.js'
import { maxVersion, minVersion } from '../../../../common/base/version.js'
import type { AppPorts } from '../../base/ports.js'
import { IndexCursors } from '../../storage/indexes/cursor.js'
import { currentIndexVersion, expectReady, type StoredIndex, spanOf } from '../../storage/indexes/read.js'
import { type ListShape, LoadedRows } from './loaded-rows.js'

/** After this long without the store, watchers learn that their list may be outdated. */
const WATCH_TIMEOUT_MS = 10_000
/** The changes of a list may be this large, or as large as the list. Beyond that, the rows are read again instead. */
const CHANGES_BYTES_MIN = 64 * 1024
const SCAN_ROWS_MAX = 1_000

/** The value of a watched list. `isFull` says that rows are left out because the list has reached its limits. */
export type ListValue = RowPage<unknown> & { readonly isFull?: true }

/** A watcher's `through`, as it has sent it. See `WatchRequest`. */
export type Through = string | null

interface Snapshot {
  readonly rows: LoadedRows
  /** The rows are those of the store up to this version. Null if that is in doubt, so that all must be read again. */
  validUpTo: Version | null
}

/**
 * What the reader does. It is `paused` after changes that it can skip, and `stale` if it needs a read. It leaves those two
 * only when it is told to, so a busy index costs no more than the turns that `RefreshQueue` allows.
 */
type Phase = { readonly kind: 'reading' | 'paused' | 'stale' | 'closed' } | { readonly kind: 'watching'; stop(): void }

/**
 * Keeps a copy of the first rows of one query of one index, as far as any watcher has loaded them (decision 0195).
 *
 * The copy is always a snapshot of the store, so it has no gap, and shows a row that moves only once. A read takes it to
 * a later version: it applies the changes in between, and scans only for the rows that are then missing at the end.
 */
export class ListReader {
  readonly stored: StoredIndex
  /** The size of the changes and rows that the last read has fetched. */
  bytesRead = 0
  readonly #db: AppPorts['db']
  readonly #shape: ListShape
  readonly #cursors: IndexCursors
  readonly #onChange: () => void
  /** A value keeps its identity while its rows stay the same, so a read costs nothing for the watchers who see no change. */
  readonly #values = new Map<Through, ListValue>()
  #snapshot: Snapshot
  #phase: Phase = { kind: 'stale' }

  /** `onChange` is called when the reader has become paused or stale. */
  constructor({ db, limits }: AppPorts, stored: StoredIndex, query: AnyQuery, onChange: () => void) {
    this.stored = stored
    this.#db = db
    this.#shape = { limit: pageLimitOf(query), span: spanOf(stored, query), reverse: query.reverse === true, limits }
    this.#cursors = new IndexCursors(stored, stored.index)
    this.#onChange = onChange
    this.#snapshot = { rows: new LoadedRows(this.#shape), validUpTo: null }
  }

  get isStale(): boolean {
    return this.#phase.kind === 'stale'
  }

  /** Whether `valueFor` can answer without another read. */
  covers(through: Through): boolean {
    return this.#snapshot.rows.covers(this.#validKeyOf(through))
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` if `through` is not a cursor of this list. */
  valueFor(through: Through): ListValue {
    const value = this.#values.get(through) ?? this.#computeValue(through)
    this.#values.set(through, value)
    return value
  }

  /**
   * Brings the rows of these watchers up to date with every command that was acknowledged before. Calls must not
   * overlap, and a reader must not be used after one has failed.
   */
  async read(watched: readonly Through[]): Promise<void> {
    this.#enter({ kind: 'reading' })
    this.bytesRead = 0
    const current = await currentIndexVersion(this.#db, this.stored)
    const at = maxVersion(current, this.#snapshot.validUpTo ?? current)
    const [rows] = await Promise.all([
      this.#readAt(at, this.#furthest(watched)),
      expectReady(this.#db, this.stored, at),
    ])
    const unchangedRows = rows.countSharedWith(this.#snapshot.rows)
    // A value also depends on the row after its last one, which decides whether it has a cursor.
    for (const [through, value] of this.#values) if (value.rows.length >= unchangedRows) this.#values.delete(through)
    this.#snapshot = { rows, validUpTo: at }
    this.#watch()
  }

  /** Forgets the values and rows that none of these watchers sees. */
  trim(watched: readonly Through[]): void {
    const wanted = new Set(watched)
    for (const through of this.#values.keys()) if (!wanted.has(through)) this.#values.delete(through)
    if (this.#phase.kind !== 'watching') return
    const { rows, validUpTo } = this.#snapshot
    const trimmed = rows.trimmedTo(this.#furthest(watched))
    if (trimmed === null || trimmed.length === rows.length) return
    this.#snapshot = { rows: trimmed, validUpTo }
    this.#watch()
  }

  /** Continues to watch, if the reader is paused. */
  resume(): void {
    if (this.#phase.kind === 'paused') this.#watch()
  }

  /** Makes the next read start from nothing. A read that is in progress checks the store for itself. */
  invalidate(): void {
    if (this.#phase.kind === 'reading' || this.#phase.kind === 'closed') return
    this.#snapshot.validUpTo = null
    this.#enter({ kind: 'stale' })
    this.#onChange()
  }

  close(): void {
    this.#enter({ kind: 'closed' })
  }

  #computeValue(through: Through): ListValue {
    const { rows, last, isFull } = this.#snapshot.rows.visibleTo(this.#keyOf(through))
    const cursor = last === null ? null : this.#cursors.after(last, this.#shape.reverse)
    return isFull ? { rows, cursor, isFull } : { rows, cursor }
  }

  async #readAt(at: Version, through: Key | null): Promise<LoadedRows> {
    const known = await this.#applyChanges(at)
    return known.trimmedTo(through) ?? this.#scanMissingRows(known, { at, through })
  }

  /** Returns the loaded rows as of a later version, or no rows if the changes cannot be had. */
  async #applyChanges(upTo: Version): Promise<LoadedRows> {
    const { rows, validUpTo: after } = this.#snapshot
    if (after === null || this.#isEmptySpan) return new LoadedRows(this.#shape)
    const bytesMax = Math.max(CHANGES_BYTES_MIN, rows.bytes)
    const changes = await changesBetween(this.#db, rows.span, { after, upTo, bytesMax })
    if (changes === null) return new LoadedRows(this.#shape)
    for (const { value } of changes) this.bytesRead += value?.length ?? 0
    return rows.withChanges(changes)
  }

  /**
   * Scans in steps that double, until it finds a row that nobody sees. A watcher's key cannot be the bound of a scan that
   * all watchers share, because one that the store refuses would fail them all.
   */
  async #scanMissingRows(known: LoadedRows, { at, through }: { at: Version; through: Key | null }) {
    const { limit: pageRows, reverse } = this.#shape
    let rows = known
    const missingRows = rows.length < pageRows ? pageRows - rows.length : pageRows
    // One more row shows whether the list continues.
    let limit = missingRows + 1
    for (;;) {
      const wantedLength = rows.length + limit
      for await (const page of scanAtVersion(this.#db, { ...rows.unreadSpan, reverse, limit }, at)) {
        for (const { value } of page) this.bytesRead += value.length
        rows = rows.withRows(page)
        const trimmed = rows.trimmedTo(through)
        if (trimmed !== null) return trimmed
      }
      if (rows.length < wantedLength) return rows.completed()
      limit = Math.min(2 * limit, SCAN_ROWS_MAX)
    }
  }

  #watch(): void {
    if (this.#phase.kind === 'closed') return
    const controller = new AbortController()
    const { signal } = controller
    this.#enter({ kind: 'watching', stop: () => controller.abort() })
    if (this.#isEmptySpan) return
    this.#awaitChange(signal).catch(() => {
      // The next read shows whether the store is available.
      if (!signal.aborted) this.invalidate()
    })
  }

  /** The watch starts at the version of the rows, so it misses nothing that has happened since they were read. */
  async #awaitChange(signal: AbortSignal): Promise<void> {
    const snapshot = this.#snapshot
    const { rows } = snapshot
    const after = snapshot.validUpTo!
    const batches = watchKeysAfter(this.#db, { ...rows.span, after }, { timeout: WATCH_TIMEOUT_MS, signal })
    for await (const { changes, upTo, isCaughtUp } of batches) {
      if (signal.aborted) return
      const affecting = changes.filter((change) => rows.isAffectedBy(change))
      const unchangedUpTo = affecting.map(({ version }) => (version - 1) as Version).reduce(minVersion, upTo)
      snapshot.validUpTo = maxVersion(after, unchangedUpTo)
      if (changes.length === 0) continue
      // Skipping a backlog at one batch per turn would hold up the changes behind it. A read gets past it at once.
      const canSkip = affecting.length === 0 && isCaughtUp
      this.#enter({ kind: canSkip ? 'paused' : 'stale' })
      return this.#onChange()
    }
  }

  #enter(phase: Phase): void {
    if (this.#phase.kind === 'closed') return
    if (this.#phase.kind === 'watching') this.#phase.stop()
    this.#phase = phase
  }

  get #isEmptySpan(): boolean {
    return this.#shape.span.start >= this.#shape.span.end
  }

  #furthest(watched: readonly Through[]): Key | null {
    const { rows } = this.#snapshot
    return watched.reduce<Key | null>((key, through) => rows.later(key, this.#validKeyOf(through)), null)
  }

  #keyOf(through: Through): Key | null {
    return through === null ? null : this.#cursors.lastKeyOf(this.#shape.span, through, this.#shape.reverse)
  }

  /** An invalid cursor needs no rows. Only its own watcher gets the error, from `valueFor`. */
  #validKeyOf(through: Through): Key | null {
    try {
      return this.#keyOf(through)
    } catch {
      return null
    }
  }
}
