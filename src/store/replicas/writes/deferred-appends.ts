import { type LogIndex, NO_INDEX } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Raft } from '../../raft/raft.js'

/** When many ranges have deferred appends, they are checked only once in this many rounds. */
const ROUNDS_PER_CHECK = 3

interface Leader {
  readonly raft: Pick<Raft, 'commit' | 'lastIndex'>
}

/**
 * Decides when leaders send their deferred appends. A leader sends a new entry immediately only to enough followers for
 * a quorum, and defers it for the others so that several entries can share a message (decision 0026).
 *
 * If few leaders have deferred appends, they send them at the next `takeDue`, a few milliseconds later. If writes are
 * spread over many ranges, each range collects only one entry in that time, and nothing is saved. The leaders then wait
 * for their next heartbeat, unless an entry has stayed uncommitted since the previous check.
 */
export class DeferredAppends<T extends Leader> {
  /** Maps each leader to its last log index at the previous check. */
  readonly #leaders = new Map<T, LogIndex>()
  readonly #limits: Limits
  #rounds = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  get isEmpty(): boolean {
    return this.#leaders.size === 0
  }

  add(leader: T): void {
    if (!this.#leaders.has(leader)) this.#leaders.set(leader, NO_INDEX)
  }

  /**
   * Runs one round, and returns the leaders that must send their deferred appends now. Call it every few milliseconds.
   */
  takeDue(): T[] {
    const areMany = this.#limits.exceeds('promptDeferralsMax', this.#leaders.size)
    const due: T[] = []
    if (areMany && ++this.#rounds % ROUNDS_PER_CHECK !== 0) return due
    for (const [leader, previousLastIndex] of this.#leaders) {
      const { commit, lastIndex } = leader.raft
      if (!areMany || commit < previousLastIndex) due.push(leader)
      // A leader that is dropped here is added again when it defers another entry.
      if (!areMany || commit < previousLastIndex || lastIndex === previousLastIndex) this.#leaders.delete(leader)
      else this.#leaders.set(leader, lastIndex)
    }
    return due
  }
}
