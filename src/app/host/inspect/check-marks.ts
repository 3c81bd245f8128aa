import type { Listing } from '../../entity/definition.js'
import type { Head } from '../../entity/rows.js'
import { busyMark, statusMark } from '../../entity/summary.js'

/** Compares the indexes and counts of a group with its runs. */
export class MarksCheck {
  /** How much more of each thing is stored than the runs account for. */
  readonly #excess = new Map<string, number>()

  found(mark: readonly unknown[], times = 1): void {
    this.#add(`the mark ${JSON.stringify(mark)}`, times)
  }

  expect(id: string, listing: Listing): void {
    for (const mark of [statusMark(id, listing), busyMark(id, listing)]) if (mark !== null) this.found(mark, -1)
    for (const name of [listing.is, ...listing.tags()]) this.#add(`the count ${name}`, -1)
  }

  finish(head: Head | undefined): string[] {
    for (const mark of head?.marks ?? []) this.found(mark)
    for (const [name, count] of Object.entries(head?.counts ?? {})) this.#add(`the count ${name}`, count)
    return [...this.#excess].map(([what, by]) => `has ${Math.abs(by)} too ${by > 0 ? 'many' : 'few'} of ${what}`)
  }

  #add(what: string, by: number): void {
    const excess = (this.#excess.get(what) ?? 0) + by
    if (excess === 0) this.#excess.delete(what)
    else this.#excess.set(what, excess)
  }
}
