import type { RangeId } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { StateSync } from './state-sync.js'

const FLOOR_COMMAND_BYTES = 64

interface Parts {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'markChangeLogRepaired'>
  readonly stateSync: Pick<StateSync, 'start'>
  touch(replica: Replica): void
}

/**
 * Replicas that have lost some of the journal from which their sessions are rebuilt, and that no other replica can
 * replace. As soon as one of them leads it raises its session floor, before it accepts a write: then a request that may
 * already have been answered is refused instead of executed twice. It raises its collection floor, too, so that no
 * watcher skips the lost changes. Afterwards the lost part of the journal is not needed any more.
 */
export class LostOutcomes {
  readonly #parts: Parts
  readonly #replicas = new Set<Replica>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  add(replica: Replica): void {
    this.#replicas.add(replica)
    this.led(replica)
  }

  /** Call this when the replica has become the leader. */
  led(replica: Replica): void {
    if (!replica.leads || !this.#replicas.has(replica)) return
    const sync = (): void => this.#parts.stateSync.start(() => this.#raised(replica))
    this.#raise(replica, 'sessionFloor', () => this.#raise(replica, 'collectionFloor', sync))
  }

  #raise(replica: Replica, floor: 'sessionFloor' | 'collectionFloor', done: () => void): void {
    replica.proposals.offer({
      make: (version) => ({ kind: floor, version, floor: version }),
      settle: ({ kind }) => {
        if (kind === 'done') done()
      },
      bytes: FLOOR_COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    this.#parts.touch(replica)
  }

  #raised(replica: Replica): void {
    const ranges = new Set<RangeId>([replica.range, ...replica.journals])
    this.#replicas.delete(replica)
    const repaired = [...this.#parts.replicas.values()].filter(({ isRepairable }) => isRepairable)
    for (const other of [...this.#replicas, ...repaired]) for (const range of other.journals) ranges.delete(range)
    for (const range of ranges) this.#parts.state.markChangeLogRepaired(range)
  }
}
