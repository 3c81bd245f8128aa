import { PHASES, type Phase } from './faults/phases.js'

/**
 * How often each fault took effect in each phase, by fault name. A phase is something that the cluster is doing, such
 * as an election or a split. A fault counts for every phase that the cluster was in at that time.
 */
export type CoverageTable = Readonly<Record<string, Readonly<Partial<Record<Phase, number>>>>>

/** Counts faults by the phases in which they took effect. */
export class Coverage {
  readonly #counts = new Map<string, Map<Phase, number>>()

  record(name: string, phases: readonly Phase[]): void {
    for (const phase of phases) this.#add(name, phase, 1)
  }

  addAll(table: CoverageTable): void {
    for (const [name, counts] of Object.entries(table)) {
      for (const phase of PHASES) this.#add(name, phase, counts[phase] ?? 0)
    }
  }

  count(name: string, phase: Phase): number {
    return this.#counts.get(name)?.get(phase) ?? 0
  }

  /** The counts as plain data, sorted by fault name. */
  get table(): CoverageTable {
    const rows = [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1))
    return Object.fromEntries(rows.map(([name, counts]) => [name, Object.fromEntries(counts)]))
  }

  #add(name: string, phase: Phase, count: number): void {
    if (count === 0) return
    const counts = this.#counts.getOrInsertComputed(name, () => new Map())
    counts.set(phase, (counts.get(phase) ?? 0) + count)
  }
}
