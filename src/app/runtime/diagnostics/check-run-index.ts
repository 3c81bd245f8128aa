import type { Listing } from '../../model/entity/listing.js'
import type { ShardRecord } from '../../model/entity/rows.js'
import {
  busyIndexEntry,
  descendantIndexEntry,
  labelIndexEntries,
  statusIndexEntry,
} from '../../model/entity/shard-summary.js'

/** Checks that a shard's run index and counters match the runs that it actually stores. */
export class RunIndexCheck {
  /** For each index entry and counter, the stored count minus the expected count. Only mismatches are kept. */
  readonly #excess = new Map<string, number>()

  found(entry: readonly unknown[], times = 1): void {
    this.#add(`index entry ${JSON.stringify(entry)}`, times)
  }

  expect(id: string, listing: Listing): void {
    const entries = [statusIndexEntry, busyIndexEntry, descendantIndexEntry].map((entryOf) => entryOf(id, listing))
    for (const entry of [...entries, ...labelIndexEntries(id, listing)]) if (entry !== null) this.found(entry, -1)
    for (const name of [listing.status, ...listing.tags()]) this.#add(`counter ${name}`, -1)
  }

  finish(record: ShardRecord | undefined): string[] {
    for (const entry of record?.bufferedEntries ?? []) this.found(entry)
    for (const [name, count] of Object.entries(record?.counts ?? {})) this.#add(`counter ${name}`, count)
    return [...this.#excess].map(
      ([what, delta]) => `has ${Math.abs(delta)} too ${delta > 0 ? 'many' : 'few'} of ${what}`,
    )
  }

  #add(what: string, delta: number): void {
    const excess = (this.#excess.get(what) ?? 0) + delta
    if (excess === 0) this.#excess.delete(what)
    else this.#excess.set(what, excess)
  }
}
