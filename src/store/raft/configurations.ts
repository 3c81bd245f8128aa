import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import { allVoters, isVoter } from './quorum.js'
import type { Configuration } from './types.js'

interface IndexedConfiguration {
  readonly index: LogIndex
  readonly configuration: Configuration
}

/**
 * The membership configurations in the log. The last one takes effect as soon as it is appended, committed or not
 * (thesis 4.1), and is undone if its entry is truncated. Waiting for the commit would be unsafe: a follower that has
 * the entry leaving a joint configuration, but has not heard that it is committed, could be elected by the old voters
 * in a term in which the new voters elect another leader.
 */
export class ConfigurationHistory {
  /** In ascending order of index. The first is the last one known to be committed. Never empty. */
  #history: IndexedConfiguration[]

  constructor(configuration: Configuration) {
    this.#history = [{ index: NO_INDEX, configuration }]
  }

  get current(): Configuration {
    return this.#last.configuration
  }

  /** Index of the current configuration's entry; 0 for the one that the replica started with. */
  get currentIndex(): LogIndex {
    return this.#last.index
  }

  get #last(): IndexedConfiguration {
    const last = this.#history.at(-1)
    assert(last !== undefined, 'a replica without a configuration')
    return last
  }

  /**
   * Whether the replica is a voter in the last committed configuration or in a later one. A replica removed by a change
   * that may not be committed may be the only one that has that entry, and then nobody else can be elected (thesis
   * 4.2.2).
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

  /** The log is truncated from `index` on. */
  truncateFrom(index: LogIndex): void {
    while (this.#history.length > 1 && this.currentIndex >= index) this.#history.pop()
    assert(this.currentIndex < index, 'a committed configuration is cut', index, this.currentIndex)
  }

  /** Entries up to `commit` are never truncated. */
  committed(commit: LogIndex): void {
    while (this.#history.length > 1 && this.#history[1]!.index <= commit) this.#history.shift()
  }

  /**
   * A snapshot at `index` has this configuration. Those of later entries are kept or dropped as the log keeps or drops
   * the entries.
   */
  restore(index: LogIndex, configuration: Configuration): void {
    this.#history = [{ index, configuration }, ...this.#history.filter((item) => item.index > index)]
  }

  /** The configuration of an entry whose payload was lost and has been read from another replica. */
  insert(index: LogIndex, configuration: Configuration): void {
    if (this.#history.some((item) => item.index === index) || index < this.#history[0]!.index) return
    this.#history.push({ index, configuration })
    this.#history.sort((a, b) => a.index - b.index)
  }
}

/**
 * Whether `next` may follow `current`: any majority of one must share a voter with any majority of the other (thesis
 * 4.1, 4.3). Allowed are adding or removing one voter, entering a joint configuration of the current voters and any
 * others, and leaving it for those others.
 */
export function isValidTransition(current: Configuration, next: Configuration): boolean {
  if (!isWellFormed(next)) return false
  if (current.outgoing.length > 0) return next.outgoing.length === 0 && difference(current.voters, next.voters) === 0
  if (next.outgoing.length > 0) return difference(current.voters, next.outgoing) === 0
  return difference(current.voters, next.voters) <= 1
}

/** There is a voter, no id is listed twice, and no learner is a voter. */
function isWellFormed({ voters, outgoing, learners }: Configuration): boolean {
  const isUnique = (ids: readonly ReplicaId[]) => new Set(ids).size === ids.length
  const voterIds = new Set([...voters, ...outgoing])
  return voters.length > 0 && isUnique(voters) && isUnique(outgoing) && isUnique([...voterIds, ...learners])
}

/** Number of ids that are in only one of the two lists. */
function difference(a: readonly ReplicaId[], b: readonly ReplicaId[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length
}
