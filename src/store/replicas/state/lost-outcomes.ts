import type { RangeId } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { StateSync } from './state-sync.js'

const THRESHOLD_COMMAND_BYTES = 64

interface LostOutcomesDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'markChangeLogRepaired'>
  readonly stateSync: Pick<StateSync, 'start'>
  markActive(replica: Replica): void
}

/**
 * Replicas that have lost some of the journal from which their sessions are rebuilt, and that no other replica can
 * replace. As soon as one of them leads it raises its session floor, before it accepts a write: then a request that may
 * already have been answered is refused instead of executed twice. It raises its collection floor, too, so that no
 * watcher skips the lost changes. Afterwards the lost part of the journal is not needed any more.
 */
export class LostOutcomes {
  readonly #deps: LostOutcomesDeps
  readonly #replicas = new Set<Replica>()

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
    const sync = (): void => this.#deps.stateSync.start(() => this.#onThresholdsDurable(replica))
    this.#raise(replica, 'sessionFloor', () => this.#raise(replica, 'collectionFloor', sync))
  }

  #raise(replica: Replica, threshold: 'sessionFloor' | 'collectionFloor', done: () => void): void {
    replica.proposals.offer({
      make: (version) => ({ kind: threshold, version, floor: version }),
      settle: ({ kind }) => {
        if (kind === 'done') done()
      },
      bytes: THRESHOLD_COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    this.#deps.markActive(replica)
  }

  #onThresholdsDurable(replica: Replica): void {
    const ranges = new Set<RangeId>([replica.range, ...replica.changeLogs])
    this.#replicas.delete(replica)
    const underRepair = [...this.#deps.replicas.values()].filter(({ isRepairable }) => isRepairable)
    for (const other of [...this.#replicas, ...underRepair]) for (const range of other.changeLogs) ranges.delete(range)
    for (const range of ranges) this.#deps.state.markChangeLogRepaired(range)
  }
}
