/** A place in the log of an entity: the number of a commit, and a time that is not before that commit's. */
export interface LogPosition {
  readonly revision: number
  readonly timeMs: number
}

/** The ids of the calls in all commits after `forgotten`, in two generations. */
export class RecentCalls {
  #forgotten: LogPosition
  /** The end of the old generation. */
  #oldGenerationEnd: LogPosition
  #old: Set<string> | null = null
  #young: Set<string> | null = null

  constructor(forgotten: LogPosition) {
    this.#forgotten = forgotten
    this.#oldGenerationEnd = forgotten
  }

  add(id: string): void {
    this.#young ??= new Set()
    this.#young.add(id)
  }

  has(id: string): boolean {
    return this.#young?.has(id) === true || this.#old?.has(id) === true
  }

  /** Whether the call may be in a commit after `searched`. Times never fall along a log, and its is at least `since`. */
  mayHaveRun({ id, issuedAt }: { readonly id: string; readonly issuedAt: number }, searchedUpTo: number): boolean {
    return (issuedAt <= this.#forgotten.timeMs && searchedUpTo < this.#forgotten.revision) || this.has(id)
  }

  /** Forgets the old generation; the young one ends at the given end of the log. Returns whether ids were forgotten. */
  rotate({ revision, timeMs }: LogPosition): boolean {
    const forgets = this.#old !== null
    this.#forgotten = this.#oldGenerationEnd
    if (this.#young !== null) this.#oldGenerationEnd = { revision, timeMs }
    this.#old = this.#young
    this.#young = null
    return forgets
  }
}
