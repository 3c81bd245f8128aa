import { assert } from '../../common/base/assert.js'
import type { Version } from '../../common/base/ids.js'
import type { Origin } from '../../common/protocol/origin.js'
import type { WriteResult } from '../../common/protocol/writes.js'
import type { Remembered } from './outcomes.js'
import type { Outcome } from './types.js'

/**
 * The most frequent outcome, a write without results, is stored as its version only: a table may hold hundreds of
 * thousands.
 */
type Held = Version | Remembered

interface Named {
  readonly lowest: number
  readonly version: Version
}

const NO_RESULTS: readonly WriteResult[] = []

/** One session of a table. Outcomes are added in ascending order of version, so both collections are sorted by age. */
export class Session {
  readonly owner: object
  readonly #outcomes: Map<number, Held>
  /**
   * The `lowest` values that requests carried, as far as they may still count. They descend: the first is the session's
   * `lowest`, and the next takes its place once the floor has passed the first. There is almost always just one. Never
   * more than outcomes: while a greater value counts, the request that carried this one is remembered.
   */
  readonly #named: Named[]

  constructor(owner: object, outcomes = new Map<number, Held>(), named: Named[] = []) {
    this.owner = owner
    this.#outcomes = outcomes
    this.#named = named
  }

  get size(): number {
    return this.#outcomes.size
  }

  get lowest(): number {
    return this.#named[0]!.lowest
  }

  /** Version of the oldest item. A session in a table is never empty. */
  get oldest(): Version {
    const named = this.#named[0]!.version
    for (const held of this.#outcomes.values()) return versionOf(held) < named ? versionOf(held) : named
    return named
  }

  /** Versions of all outcomes. */
  *versions(): Generator<Version> {
    for (const held of this.#outcomes.values()) yield versionOf(held)
  }

  outcome(sequence: number): Remembered | null {
    const held = this.#outcomes.get(sequence)
    if (held === undefined) return null
    return typeof held === 'number' ? { kind: 'written', version: held, results: NO_RESULTS } : held
  }

  remember(origin: Origin, outcome: Remembered): void {
    const { sequence, lowestPending } = origin
    const { version } = outcome
    assert(!this.#outcomes.has(sequence), 'an outcome is remembered once', sequence)
    const before = this.#named[0]?.lowest ?? 0
    while (this.#named.length > 0 && this.#named.at(-1)!.lowest <= lowestPending) this.#named.pop()
    this.#named.push({ lowest: lowestPending, version })
    this.#outcomes.set(sequence, isPlain(outcome) ? version : outcome)
    if (lowestPending > before) this.#discardBelow({ from: before, below: lowestPending })
  }

  /** Discards what is older than `floor`. Returns whether anything is left. */
  raiseFloor(floor: Version): boolean {
    while (this.#named.length > 0 && this.#named[0]!.version < floor) this.#named.shift()
    for (const [sequence, held] of this.#outcomes) {
      if (versionOf(held) >= floor) break
      this.#outcomes.delete(sequence)
    }
    return this.#named.length > 0
  }

  copy(owner: object): Session {
    return new Session(owner, new Map(this.#outcomes), [...this.#named])
  }

  image(): { lowest: number; outcomes: { sequence: number; outcome: Outcome }[] } {
    const sequences = [...this.#outcomes.keys()].sort((a, b) => a - b)
    return {
      lowest: this.lowest,
      outcomes: sequences.map((sequence) => ({ sequence, outcome: this.outcome(sequence)! })),
    }
  }

  #discardBelow({ from, below }: { from: number; below: number }): void {
    if (below - from <= this.#outcomes.size) {
      for (let sequence = from; sequence < below; sequence += 1) this.#outcomes.delete(sequence)
      return
    }
    for (const sequence of this.#outcomes.keys()) if (sequence < below) this.#outcomes.delete(sequence)
  }
}

function versionOf(held: Held): Version {
  return typeof held === 'number' ? held : held.version
}

function isPlain(outcome: Remembered): boolean {
  return outcome.kind === 'written' && outcome.results.length === 0
}
