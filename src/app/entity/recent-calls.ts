/** A place in the log of an entity: the number of a commit, and a time that is not before that commit's. */
export interface LogPosition {
  readonly n: number
  readonly at: number
}

/** The ids of the calls in all commits after `forgotten`, in two generations. */
export class RecentCalls {
  #forgotten: LogPosition
  /** The end of the old generation. */
  #border: LogPosition
  #old: Set<string> | null = null
  #young: Set<string> | null = null

  constructor(forgotten: LogPosition) {
    this.#forgotten = forgotten
    this.#border = forgotten
  }

  add(id: string): void {
    this.#young ??= new Set()
    this.#young.add(id)
  }

  has(id: string): boolean {
    return this.#young?.has(id) === true || this.#old?.has(id) === true
  }

  /** Whether the call may be in a commit after `searched`. Times never fall along a log, and its is at least `since`. */
  mayHaveRun({ id, since }: { readonly id: string; readonly since: number }, searched: number): boolean {
    return (since <= this.#forgotten.at && searched < this.#forgotten.n) || this.has(id)
  }

  /** Forgets the old generation; the young one ends at the given end of the log. Returns whether ids were forgotten. */
  age({ n, at }: LogPosition): boolean {
    const forgets = this.#old !== null
    this.#forgotten = this.#border
    if (this.#young !== null) this.#border = { n, at }
    this.#old = this.#young
    this.#young = null
    return forgets
  }
}
