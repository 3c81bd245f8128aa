import type { Listing } from './definition.js'
import type { AppLimits } from './limits.js'
import { type GroupKey, type HeadSummary, keys, type Mark, NO_VALUE, type RowWrite } from './rows.js'

/** A mark waits in the head for at most this many batches. */
const BATCHES_MAX = 32

/** An entity got another listing. Null: it was created, or erased. */
export interface Relisting {
  readonly id: string
  readonly before: Listing | null
  readonly after: Listing | null
}

/** The most rows that one relisting takes. */
export const RELISTING_ROWS = 4

/** What the steps of one batch mean for the summary. */
export interface Tally {
  at: number
  changes: number
  erasedAt: number
  readonly relistings: Relisting[]
}

/**
 * What the head of a group says about its entities. As the head is part of every batch, this is exact, and costs no row.
 *
 * The head is also a write buffer for indexes. Most runs are over within a few batches: to put their marks and delete them
 * again would double their rows, and leave a tombstone for each in the way of every scan.
 */
export class Summary {
  at: number
  erasedAt: number
  #changes: number
  #batches = 0
  readonly #group: GroupKey
  readonly #counts: Map<string, number>
  /** Oldest first. */
  readonly #buffered: Map<string, { readonly mark: Mark; readonly batch: number }>

  constructor(group: GroupKey, { at = 0, changes = 0, erasedAt = 0, counts = {}, marks = [] }: HeadSummary = {}) {
    this.at = at
    this.erasedAt = erasedAt
    this.#changes = changes
    this.#group = group
    this.#counts = new Map(Object.entries(counts))
    this.#buffered = new Map(marks.map((mark) => [slotOf(mark), { mark, batch: 0 }]))
  }

  get stored(): HeadSummary {
    const { at, erasedAt } = this
    const changes = this.#changes
    if (this.#counts.size === 0 && erasedAt === 0) return { at, changes }
    const marks = [...this.#buffered.values()].map(({ mark }) => mark)
    return { at, changes, erasedAt, counts: Object.fromEntries(this.#counts), marks }
  }

  /** Takes the next batch. Returns the rows that have to be written with it, each key once. */
  take({ at, changes, erasedAt, relistings }: Tally, limits: AppLimits): RowWrite[] {
    this.at = Math.max(this.at, at)
    this.erasedAt = Math.max(this.erasedAt, erasedAt)
    this.#changes += changes
    if (relistings.length === 0) return []
    const batch = ++this.#batches
    const rows = new Map<string, RowWrite>()
    const write = (slot: string, mark: Mark, value: Uint8Array | null) => {
      rows.set(slot, { key: keys.index(this.#group, mark[0], ...mark.slice(1)), value })
    }
    // Puts and deletes of a mark take turns, so two in one batch cancel out.
    const replace = (old: Mark | null, mark: Mark | null, isBrief: boolean) => {
      const [oldSlot, slot] = [old && slotOf(old), mark && slotOf(mark)]
      if (oldSlot === slot) return
      if (oldSlot !== null && !this.#buffered.delete(oldSlot) && !rows.delete(oldSlot)) write(oldSlot, old!, null)
      if (slot === null || rows.delete(slot)) return
      if (isBrief) this.#buffered.set(slot, { mark: mark!, batch })
      else write(slot, mark!, NO_VALUE)
    }
    for (const { id, before, after } of relistings) {
      replace(busyMark(id, before), busyMark(id, after), true)
      replace(statusMark(id, before), statusMark(id, after), after?.busy !== null)
      if (before?.is === after?.is) continue
      this.#count(before, -1)
      this.#count(after, 1)
    }
    for (const [slot, buffered] of this.#buffered) {
      const isDue = buffered.batch < batch - BATCHES_MAX || limits.exceeds('headMarksMax', this.#buffered.size)
      if (!isDue || rows.size >= RELISTING_ROWS * relistings.length) break
      this.#buffered.delete(slot)
      write(slot, buffered.mark, NO_VALUE)
    }
    return [...rows.values()]
  }

  #count(listing: Listing | null, by: number): void {
    for (const name of listing === null ? [] : [listing.is, ...listing.tags()]) {
      const count = (this.#counts.get(name) ?? 0) + by
      if (count === 0) this.#counts.delete(name)
      else this.#counts.set(name, count)
    }
  }
}

export function statusMark(id: string, listing: Listing | null): Mark | null {
  return listing && ['is', listing.is, listing.atMs, id]
}

export function busyMark(id: string, listing: Listing | null): Mark | null {
  return listing === null || listing.busy === null ? null : ['busy', listing.busy, id]
}

/** Joined by a lone surrogate, which no id or key contains. */
function slotOf(mark: Mark): string {
  return mark.join('\ud800')
}
