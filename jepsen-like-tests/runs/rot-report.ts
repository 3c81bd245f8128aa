import Table from 'cli-table3'
import type { BitRotResult } from './rot.js'

interface Counts {
  cases: number
  automatic: number
  byCommand: number
  violated: number
}

/** Collects and prints the results of the bit rot test, by kind of file. */
export class BitRotReport {
  readonly violations: string[] = []
  /** Comparisons that could not be made in time, for instance on a busy machine. */
  readonly undecided: string[] = []
  readonly #byKind = new Map<string, Counts>()
  readonly #startMs = performance.now()
  reads = 0

  add({ kind, description, recoveries, violations }: BitRotResult, number: number): void {
    const counts = this.#byKind.get(kind) ?? { cases: 0, automatic: 0, byCommand: 0, violated: 0 }
    this.#byKind.set(kind, counts)
    counts.cases++
    if (violations.length > 0) counts.violated++
    else if (recoveries.includes('by command')) counts.byCommand++
    else counts.automatic++
    this.violations.push(...violations)
    const detail = violations.length > 0 ? violations[0] : recoveries.join(', ')
    console.log(`${violations.length === 0 ? 'ok  ' : 'FAIL'} ${number}. ${description}: ${detail}`)
  }

  print(): void {
    const head = ['corrupted', 'cases', 'recovered automatically', 'recovered by command', 'violations']
    const table = new Table({ style: { head: [], border: [] }, head })
    const total: Counts = { cases: 0, automatic: 0, byCommand: 0, violated: 0 }
    for (const [kind, counts] of this.#byKind) {
      table.push([kind, counts.cases, counts.automatic, counts.byCommand, counts.violated])
      for (const name of Object.keys(total) as (keyof Counts)[]) total[name] += counts[name]
    }
    table.push(['all', total.cases, total.automatic, total.byCommand, total.violated])
    console.log(table.toString())
    for (const description of this.undecided) console.log(`undecided: ${description}`)
    const minutes = ((performance.now() - this.#startMs) / 60_000).toFixed(1)
    console.log(`${this.reads} reads verified while nodes were down or recovering, ${minutes} minutes`)
  }
}
