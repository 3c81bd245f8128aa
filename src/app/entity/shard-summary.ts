import type { Listing } from './definition.js'
import type { AppLimits } from './limits.js'
import { type ShardKey, type StoredShardSummary, keys, type RunIndexEntry, NO_VALUE, type RowWrite } from './rows.js'

/** A mark waits in the head for at most this many batches. */
const BATCHES_MAX = 32

/** An entity got another listing. Null: it was created, or erased. */
export interface ListingChange {
  readonly id: string
  readonly before: Listing | null
  readonly after: Listing | null
}

/** The most rows that one relisting takes. */
export const LISTING_CHANGE_ROWS_MAX = 4

/** What the steps of one batch mean for the summary. */
export interface BatchStats {
  lastCommitAt: number
  changes: number
  erasedAt: number
  readonly listingChanges: ListingChange[]
}

/**
 * What the head of a group says about its entities. As the head is part of every batch, this is exact, and costs no row.
 *
 * The head is also a write buffer for indexes. Most runs are over within a few batches: to put their marks and delete them
 * again would double their rows, and leave a tombstone for each in the way of every scan.
 */
export class ShardSummary {
  lastCommitAt: number
  erasedAt: number
  #changes: number
  #batches = 0
  readonly #shard: ShardKey
  readonly #counts: Map<string, number>
  /** Oldest first. */
  readonly #buffered: Map<string, { readonly entry: RunIndexEntry; readonly batch: number }>

  constructor(shard: ShardKey, { lastCommitAt = 0, changes = 0, erasedAt = 0, counts = {}, bufferedEntries = [] }: StoredShardSummary = {}) {
    this.lastCommitAt = lastCommitAt
    this.erasedAt = erasedAt
    this.#changes = changes
    this.#shard = shard
    this.#counts = new Map(Object.entries(counts))
    this.#buffered = new Map(bufferedEntries.map((entry) => [entryIdOf(entry), { entry, batch: 0 }]))
  }

  get stored(): StoredShardSummary {
    const { lastCommitAt, erasedAt } = this
    const changes = this.#changes
    if (this.#counts.size === 0 && erasedAt === 0) return { lastCommitAt, changes }
    const bufferedEntries = [...this.#buffered.values()].map(({ entry }) => entry)
    return { lastCommitAt, changes, erasedAt, counts: Object.fromEntries(this.#counts), bufferedEntries }
  }

  /** Takes the next batch. Returns the rows that have to be written with it, each key once. */
  applyBatch({ lastCommitAt, changes, erasedAt, listingChanges }: BatchStats, limits: AppLimits): RowWrite[] {
    this.lastCommitAt = Math.max(this.lastCommitAt, lastCommitAt)
    this.erasedAt = Math.max(this.erasedAt, erasedAt)
    this.#changes += changes
    if (listingChanges.length === 0) return []
    const batch = ++this.#batches
    const rows = new Map<string, RowWrite>()
    const write = (entryId: string, entry: RunIndexEntry, value: Uint8Array | null) => {
      rows.set(entryId, { key: keys.index(this.#shard, entry[0], ...entry.slice(1)), value })
    }
    // Puts and deletes of a mark take turns, so two in one batch cancel out.
    const replace = (old: RunIndexEntry | null, entry: RunIndexEntry | null, isShortLived: boolean) => {
      const [oldEntryId, entryId] = [old && entryIdOf(old), entry && entryIdOf(entry)]
      if (oldEntryId === entryId) return
      if (oldEntryId !== null && !this.#buffered.delete(oldEntryId) && !rows.delete(oldEntryId)) write(oldEntryId, old!, null)
      if (entryId === null || rows.delete(entryId)) return
      if (isShortLived) this.#buffered.set(entryId, { entry: entry!, batch })
      else write(entryId, entry!, NO_VALUE)
    }
    for (const { id, before, after } of listingChanges) {
      replace(busyIndexEntry(id, before), busyIndexEntry(id, after), true)
      replace(statusIndexEntry(id, before), statusIndexEntry(id, after), after?.busyKey !== null)
      if (before?.status === after?.status) continue
      this.#count(before, -1)
      this.#count(after, 1)
    }
    for (const [entryId, buffered] of this.#buffered) {
      const isDue = buffered.batch < batch - BATCHES_MAX || limits.exceeds('bufferedIndexEntriesMax', this.#buffered.size)
      if (!isDue || rows.size >= LISTING_CHANGE_ROWS_MAX * listingChanges.length) break
      this.#buffered.delete(entryId)
      write(entryId, buffered.entry, NO_VALUE)
    }
    return [...rows.values()]
  }

  #count(listing: Listing | null, delta: number): void {
    for (const name of listing === null ? [] : [listing.status, ...listing.tags()]) {
      const count = (this.#counts.get(name) ?? 0) + delta
      if (count === 0) this.#counts.delete(name)
      else this.#counts.set(name, count)
    }
  }
}

export function statusIndexEntry(id: string, listing: Listing | null): RunIndexEntry | null {
  return listing && ['status', listing.status, listing.updatedAt, id]
}

export function busyIndexEntry(id: string, listing: Listing | null): RunIndexEntry | null {
  return listing === null || listing.busyKey === null ? null : ['busy', listing.busyKey, id]
}

/** Joined by a lone surrogate, which no id or key contains. */
function entryIdOf(entry: RunIndexEntry): string {
  return entry.join('\ud800')
}
