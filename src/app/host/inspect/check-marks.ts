import type { Listing } from '../../entity/definition.js'
import type { ShardRecord } from '../../entity/rows.js'
import { busyIndexEntry, statusIndexEntry } from '../../entity/shard-summary.js'

/** Checks that a shard's run index and counters match the runs that it actually stores. */
export class MarksCheck {
  /** The stored minus the expected quantity of each index entry and counter. Zeros are removed. */
  readonly #excess = new Map<string, number>()

  found(mark: readonly unknown[], times = 1): void {
    this.#add(`index entry ${JSON.stringify(mark)}`, times)
  }

  expect(id: string, listing: Listing): void {
    for (const mark of [statusIndexEntry(id, listing), busyIndexEntry(id, listing)]) if (mark !== null) this.found(mark, -1)
    for (const name of [listing.status, ...listing.tags()]) this.#add(`counter ${name}`, -1)
  }

  finish(head: ShardRecord | undefined): string[] {
    for (const mark of head?.bufferedEntries ?? []) this.found(mark)
    for (const [name, count] of Object.entries(head?.counts ?? {})) this.#add(`counter ${name}`, count)
    return [...this.#excess].map(([what, by]) => `has ${Math.abs(by)} too ${by > 0 ? 'many' : 'few'} of ${what}`)
  }

  #add(what: string, by: number): void {
    const excess = (this.#excess.get(what) ?? 0) + by
    if (excess === 0) this.#excess.delete(what)
    else this.#excess.set(what, excess)
  }
}
