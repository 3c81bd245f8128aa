import type { RangeId, Version } from '../../../../common/base/ids.js'
import { capAtOldest } from '../../../kv/transactions/table.js'
import type { StateStore } from '../../../storage/types.js'
import { INTERNAL_PROPOSAL } from '../../replica/proposals.js'
import type { Replica } from '../../replica/replica.js'
import type { StateSync } from './state-sync.js'

interface LostOutcomesDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'markChangeLogRepaired'>
  readonly stateSync: Pick<StateSync, 'start'>
  markActive(replica: Replica): void
}

/**
 * Recovers a range's only voter after corruption has destroyed part of its change log. A range's change log lists, for
 * each applied Raft entry, the keys that it wrote and the outcomes of its requests.
 *
 * With no other copy to repair it from, a retried request could be executed twice, and a watcher could miss changes. So
 * as soon as the replica leads, and before it accepts a write, it raises two thresholds to the present:
 *
 * - the session expiry threshold, so that retries of older requests are rejected;
 * - the GC threshold, so that watchers at older versions get an error.
 *
 * After that, the lost records are no longer needed.
 */
export class LostOutcomes {
  readonly #deps: LostOutcomesDeps
  readonly #replicas = new Set<Replica>()
  /** The replicas whose GC threshold an open transaction holds below the version that it must reach. */
  readonly #heldBack = new Map<Replica, Version>()

  constructor(deps: LostOutcomesDeps) {
    this.#deps = deps
  }

  add(replica: Replica): void {
    this.#replicas.add(replica)
    this.onBecameLeader(replica)
  }

  /** Call this when the replica has become the leader. */
  onBecameLeader(replica: Replica): void {
    if (!replica.isLeader || !this.#replicas.has(replica)) return
    this.#raise(replica, 'expiryThreshold', () => this.#raiseGcThreshold(replica, replica.clock))
  }

  onApplied(replica: Replica): void {
    const target = this.#heldBack.size > 0 ? this.#heldBack.get(replica) : undefined
    if (target === undefined || capAtOldest(target, replica.machine.bookkeeping.open) < target) return
    this.#heldBack.delete(replica)
    if (replica.isLeader) this.#raiseGcThreshold(replica, target)
  }

  #raiseGcThreshold(replica: Replica, target: Version): void {
    this.#raise(replica, 'gcThreshold', () => {
      if (replica.machine.bookkeeping.gcThreshold >= target)
        return this.#deps.stateSync.start(() => this.#onThresholdsDurable(replica))
      this.#heldBack.set(replica, target)
      // The same entry may have closed the transaction.
      this.onApplied(replica)
    })
  }

  #raise(replica: Replica, threshold: 'expiryThreshold' | 'gcThreshold', done: () => void): void {
    replica.proposals.offer({
      make: (version) => ({ kind: threshold, version, threshold: version }),
      settle: ({ kind }) => {
        if (kind === 'done') done()
      },
      ...INTERNAL_PROPOSAL,
    })
    this.#deps.markActive(replica)
  }

  /**
   * Marks the replica's change logs as repaired. Ranges inherit change logs when they split, so a log stays marked as
   * corrupt while another replica that shares it still has to recover.
   */
  #onThresholdsDurable(replica: Replica): void {
    const ranges = new Set<RangeId>([replica.range, ...replica.changeLogs])
    this.#replicas.delete(replica)
    const underRepair = [...this.#deps.replicas.values()].filter(({ isRepairable }) => isRepairable)
    for (const other of [...this.#replicas, ...underRepair]) for (const range of other.changeLogs) ranges.delete(range)
    for (const range of ranges) this.#deps.state.markChangeLogRepaired(range)
  }
}
