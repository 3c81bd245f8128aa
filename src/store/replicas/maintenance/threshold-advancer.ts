import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { LimitName, Limits } from '../../../common/base/limits.js'
import type { Command } from '../../kv/types.js'
import type { Replica } from '../replica.js'
import type { DiskSpace } from './disk-space.js'

const THRESHOLD_COMMAND_BYTES = 64
/** If a range has too many outcomes, they are reduced to this part of the maximum. */
const TRIM_TARGET_FRACTION = 0.75

type Kind = 'sessionFloor' | 'collectionFloor'

export interface ThresholdAdvancerDeps {
  readonly replicas: { values(): Iterable<Replica> }
  readonly limits: Limits
  markActive(replica: Replica): void
  readonly diskSpace: Pick<DiskSpace, 'isLocalDiskFull'>
  /** Tells the range's leader that somebody reads it here at a version. */
  reportReadToLeader(replica: Replica, version: Version): void
}

/**
 * Raises the floors of the ranges that this node leads, below which old data is dropped: outcomes of requests after
 * `sessionRetentionMs`, or the oldest ones if there are too many; replaced versions after `historyRetentionMs`, but not while
 * somebody reads at them. A floor is raised by a command, so that all replicas drop the same data. A request that may
 * depend on dropped data is refused.
 *
 * A floor follows the time, not the data that is still there: a session that never pauses has only recent outcomes, and
 * the journal of older ones would be kept for ever (test: 'the journal goes while a session never pauses').
 */
export class ThresholdAdvancer {
  readonly #deps: ThresholdAdvancerDeps
  /** Replicas whose floor command is in flight. */
  readonly #inFlight: Readonly<Record<Kind, Set<Replica>>> = { sessionFloor: new Set(), collectionFloor: new Set() }

  constructor(deps: ThresholdAdvancerDeps) {
    this.#deps = deps
  }

  poll(): void {
    for (const replica of this.#deps.replicas.values()) {
      if (!replica.hasState) continue
      const { retention } = replica
      retention.poll()
      if (replica.isLeader) {
        this.#advanceSessionExpiry(replica)
        this.#advanceGcThreshold(replica)
      } else this.#reportReaders(replica)
    }
  }

  /**
   * Reports reads at old versions, which any replica can answer, to the leader, long before it would drop the history
   * they need.
   */
  #reportReaders(replica: Replica): void {
    const { oldRead } = replica.retention
    if (oldRead === null || oldRead < replica.machine.bookkeeping.collectionFloor) return
    this.#deps.reportReadToLeader(replica, oldRead)
  }

  #advanceSessionExpiry(replica: Replica): void {
    const { sessionOutcomesMax } = this.#deps.limits
    const { sessions } = replica.machine
    if (sessions.size > sessionOutcomesMax) {
      const threshold = sessions.floorToKeep(Math.ceil(sessionOutcomesMax * TRIM_TARGET_FRACTION))
      if (threshold !== null) return this.#propose(replica, { kind: 'sessionFloor', threshold, trigger: 'sessionOutcomesMax' })
    }
    const threshold = replica.retention.sessionExpiryTarget
    if (threshold > sessions.floor) this.#propose(replica, { kind: 'sessionFloor', threshold, trigger: 'sessionRetentionMs' })
  }

  #advanceGcThreshold(replica: Replica): void {
    const { retention, machine } = replica
    const threshold = this.#deps.diskSpace.isLocalDiskFull ? retention.gcTarget : retention.gcTargetWithReaders
    if (threshold <= machine.bookkeeping.collectionFloor) return
    this.#propose(replica, { kind: 'collectionFloor', threshold, trigger: 'historyRetentionMs' })
  }

  #propose(replica: Replica, { kind, threshold, trigger }: { kind: Kind; threshold: Version; trigger: LimitName }): void {
    const inFlight = this.#inFlight[kind]
    if (inFlight.has(replica)) return
    inFlight.add(replica)
    const accepted = replica.proposals.offer({
      make: (version): Command => ({ kind, version, floor: threshold }),
      settle: () => void inFlight.delete(replica),
      bytes: THRESHOLD_COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    if (!accepted) return void inFlight.delete(replica)
    this.#deps.limits.hit(trigger)
    this.#deps.markActive(replica)
  }
}

/** Whether the floors have risen since the last durable checkpoint, whose floors this node uses for collection. */
export function hasUncheckpointedThresholds({ durable, machine }: Pick<Replica, 'durable' | 'machine'>): boolean {
  if (durable === null) return false
  const { collectionFloor, sessionFloor } = machine.bookkeeping
  return collectionFloor > durable.collectionFloor || sessionFloor > durable.sessionFloor
}
