import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import { allVoters, isVoter } from './quorum.js'
import type { Configuration } from './types.js'

interface IndexedConfiguration {
  readonly index: LogIndex
  readonly configuration: Configuration
}

/**
 * The membership configurations in the log. The last one takes effect as soon as it is appended, committed or not (Raft
 * thesis 4.1), and is undone if its entry is truncated.
 *
 * Waiting for the commit would be unsafe, because replicas learn of commits at different times. A follower might have
 * all the entries of a finished change without knowing that they are committed. It could then be elected by the old
 * voters, in a term in which the new voters elect another leader.
 */
export class ConfigurationHistory {
  /** Sorted by index and never empty. The first element is the latest configuration known to be committed. */
  #history: IndexedConfiguration[]

  constructor(configuration: Configuration) {
    this.#history = [{ index: NO_INDEX, configuration }]
  }

  get current(): Configuration {
    return this.#last.configuration
  }

  /** The log index of the current configuration, or 0 if it is the one that the replica started with. */
  get currentIndex(): LogIndex {
    return this.#last.index
  }

  get #last(): IndexedConfiguration {
    const last = this.#history.at(-1)
    assert(last !== undefined, 'replica has no configuration')
    return last
  }

  /**
   * Whether the replica is a voter in the latest committed configuration or in any later one, and so may campaign.
   *
   * The current configuration alone is not enough (thesis 4.2.2). Suppose that A leads {A, B}, appends its own removal,
   * and restarts before sending that entry. B still needs A's vote, but cannot get it with a shorter log. Only A can be
   * elected, although A is no longer a voter according to its own log.
   */
  mayBeVoter(replica: ReplicaId): boolean {
    return this.#history.some(({ configuration }) => isVoter(configuration, replica))
  }

  /** All replicas for which `mayBeVoter` holds, without duplicates. */
  get electable(): readonly ReplicaId[] {
    return [...new Set(this.#history.flatMap(({ configuration }) => allVoters(configuration)))]
  }

  append(index: LogIndex, configuration: Configuration): void {
    assert(index > this.currentIndex, 'configurations out of order', index, this.currentIndex)
    this.#history.push({ index, configuration })
  }

  /** Drops the configurations at `index` and above, because their entries are being overwritten. */
  truncateFrom(index: LogIndex): void {
    while (this.#history.length > 1 && this.currentIndex >= index) this.#history.pop()
    assert(this.currentIndex < index, 'cannot truncate a committed configuration', index, this.currentIndex)
  }

  /** Forgets the configurations that a committed one has superseded, since no truncation can bring them back. */
  committed(commit: LogIndex): void {
    while (this.#history.length > 1 && this.#history[1]!.index <= commit) this.#history.shift()
  }

  /**
   * Resets the history to the configuration of a snapshot at `index`. Later configurations are kept; if the caller
   * drops their entries, it must call `truncateFrom` first.
   */
  restore(index: LogIndex, configuration: Configuration): void {
    this.#history = [{ index, configuration }, ...this.#history.filter((item) => item.index > index)]
  }

  /** Adds the configuration of a corrupt entry that has been fetched again from another replica. */
  insert(index: LogIndex, configuration: Configuration): void {
    if (this.#history.some((item) => item.index === index) || index < this.#history[0]!.index) return
    this.#history.push({ index, configuration })
    this.#history.sort((a, b) => a.index - b.index)
  }
}

/**
 * Whether `next` may follow `current`: every majority of one must overlap every majority of the other (thesis 4.1,
 * 4.3). A valid change adds or removes at most one voter, enters a joint configuration with the current voters as the
 * outgoing set, or leaves a joint configuration for its incoming set.
 */
export function isValidTransition(current: Configuration, next: Configuration): boolean {
  if (!isWellFormed(next)) return false
  if (current.outgoing.length > 0) return next.outgoing.length === 0 && difference(current.voters, next.voters) === 0
  if (next.outgoing.length > 0) return difference(current.voters, next.outgoing) === 0
  return difference(current.voters, next.voters) <= 1
}

/** Whether there is at least one voter, no list has duplicates, and no learner is also a voter. */
function isWellFormed({ voters, outgoing, learners }: Configuration): boolean {
  const isUnique = (ids: readonly ReplicaId[]) => new Set(ids).size === ids.length
  const voterIds = new Set([...voters, ...outgoing])
  return voters.length > 0 && isUnique(voters) && isUnique(outgoing) && isUnique([...voterIds, ...learners])
}

/** Number of ids that are in only one of the two lists. */
function difference(a: readonly ReplicaId[], b: readonly ReplicaId[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length
}
