/** A position in an entity's log: a revision, and a time at or after that revision's timestamp. */
export interface LogPosition {
  readonly revision: number
  readonly timeMs: number
}

/**
 * Remembers the ids of an entity's recent calls, so that most new calls are known not to be duplicates without reading
 * the log. It holds the id of every call that was committed after the position `#forgotten`.
 *
 * The ids are in two sets. New ones go into the young set. Every few seconds, `rotate` drops the old set, and the young
 * one becomes the old one.
 */
export class RecentCalls {
  #forgotten: LogPosition
  /** The old set has the calls after `#forgotten` up to this position, and the young set the later ones. */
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

  /**
   * Returns whether the call may have been committed after revision `searchedUpTo`. Timestamps never decrease along a
   * log, and a call's commit is no earlier than its `issuedAt`. So a call issued after the forgotten position would be
   * in memory if it had run.
   */
  mayHaveRun({ id, issuedAt }: { readonly id: string; readonly issuedAt: number }, searchedUpTo: number): boolean {
    return (issuedAt <= this.#forgotten.timeMs && searchedUpTo < this.#forgotten.revision) || this.has(id)
  }

  /**
   * Drops the old generation and starts a new one at the given end of the log. Returns whether any ids were dropped.
   */
  rotate({ revision, timeMs }: LogPosition): boolean {
    const forgets = this.#old !== null
    this.#forgotten = this.#oldGenerationEnd
    if (this.#young !== null) this.#oldGenerationEnd = { revision, timeMs }
    this.#old = this.#young
    this.#young = null
    return forgets
  }
}
