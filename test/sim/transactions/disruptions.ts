import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { SimNode } from '../../../src/testing/simulator/node.js'

const DISRUPTIONS = ['split', 'membership change', 'leader change', 'crash', 'snapshot'] as const
type Disruption = (typeof DISRUPTIONS)[number]

const eventOf = (disruption: Disruption): string => `commits locked during a ${disruption}`

export const DISRUPTION_EVENTS = DISRUPTIONS.map(eventOf)

/** A replica after it has applied an entry. */
interface Observation extends Pick<Replica, 'machine' | 'appliedTerm'>, Pick<SimNode, 'store'> {
  readonly locks: readonly string[]
}

/**
 * Counts the transactions that committed across ranges although a replica was disrupted while it held their locks. Most
 * locks last only milliseconds, so a run can have many faults and many commits that never meet.
 */
export class DisruptionCounter {
  /** The version of each commit, by the name of its transaction. */
  readonly #committed = new Map<string, number>()
  readonly #disrupted = new Map(DISRUPTIONS.map((disruption) => [disruption, new Set<string>()]))
  /** By node and range. */
  readonly #latest = new Map<string, Observation>()

  get counts(): Record<string, number> {
    const counts: Record<string, number> = { 'commits across ranges': this.#committed.size }
    for (const [disruption, names] of this.#disrupted)
      counts[eventOf(disruption)] = [...names].filter((name) => this.#committed.has(name)).length
    return counts
  }

  onApplied({ id, store }: SimNode, { range, machine, appliedTerm, stateEpoch }: Replica, entry: AppliedEntry): void {
    const { locks, commits } = machine.transactions
    for (const [name, { version }] of commits) this.#committed.set(name, version)
    const before = this.#latest.get(`${id}/${range}`)
    this.#latest.set(`${id}/${range}`, { store, machine, appliedTerm, locks: [...locks.keys()] })
    if (before?.machine === machine) {
      if (entry.split !== null) this.#add('split', before.locks)
      if (entry.replicas !== null) this.#add('membership change', before.locks)
      if (appliedTerm > before.appliedTerm) this.#add('leader change', before.locks)
      return
    }
    if (before !== undefined && before.store !== store) this.#add('crash', before.locks)
    if (stateEpoch === 0) return
    // The state was replaced. It came with the locks that this entry has not taken, and those that it has resolved.
    const held = [...locks].filter(
      ([, { version }]) => !entry.changeLog?.opened?.some((each) => each.version === version),
    )
    const resolved = [...this.#committed].filter(
      ([name, version]) => !commits.has(name) && entry.records.some((each) => each.version === version),
    )
    this.#add(
      'snapshot',
      [...held, ...resolved].map(([name]) => name),
    )
  }

  #add(disruption: Disruption, names: readonly string[]): void {
    for (const name of names) this.#disrupted.get(disruption)!.add(name)
  }
}
