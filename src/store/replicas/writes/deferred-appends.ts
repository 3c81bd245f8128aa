import { type LogIndex, NO_INDEX } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Raft } from '../../raft/raft.js'

/** Among many, a range is looked at only in one of this many rounds. */
const ROUNDS_PER_CHECK = 3

interface Leader {
  readonly raft: Pick<Raft, 'commit' | 'lastIndex'>
}

/**
 * The leaders that have kept entries back from the peers that a commit does not need (decision 0026). A few send them in
 * the next round. If writes are spread over many ranges, that would still be a message for each entry: those leave it to
 * their next heartbeat, unless a commit is overdue.
 */
export class DeferredAppends<T extends Leader> {
  /** Each with the end of its log at the last look. */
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

  /** A round, every few milliseconds. Returns those that have to send now. */
  takeDue(): T[] {
    const areMany = this.#limits.exceeds('promptDeferralsMax', this.#leaders.size)
    const due: T[] = []
    if (areMany && ++this.#rounds % ROUNDS_PER_CHECK !== 0) return due
    for (const [leader, previousLastIndex] of this.#leaders) {
      const { commit, lastIndex } = leader.raft
      if (!areMany || commit < previousLastIndex) due.push(leader)
      // It is added again with its next entry.
      if (!areMany || commit < previousLastIndex || lastIndex === previousLastIndex) this.#leaders.delete(leader)
      else this.#leaders.set(leader, lastIndex)
    }
    return due
  }
}
