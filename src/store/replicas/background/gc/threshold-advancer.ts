import { NO_VERSION, type Version } from '../../../../common/base/ids.js'
import type { LimitName, Limits } from '../../../../common/base/limits.js'
import { capAtOldest } from '../../../kv/transactions/table.js'
import type { Command } from '../../../kv/types.js'
import type { DiskSpace } from '../../node/disk-space.js'
import { INTERNAL_PROPOSAL } from '../../replica/proposals.js'
import type { Replica } from '../../replica/replica.js'

/** A session table with too many outcomes is trimmed to this fraction of the limit. */
const TRIM_TARGET_FRACTION = 0.75

type Kind = 'expiryThreshold' | 'gcThreshold'

export interface ThresholdAdvancerDeps {
  readonly replicas: { values(): Iterable<Replica> }
  readonly limits: Limits
  markActive(replica: Replica): void
  readonly diskSpace: Pick<DiskSpace, 'isLocalDiskFull'>
  /** Tells the range's leader that this follower is serving reads at `version`. */
  reportReadToLeader(replica: Replica, version: Version): void
}

/**
 * Advances the two thresholds below which locally led ranges drop old data:
 *
 * - The session expiry threshold drops request outcomes (kept to deduplicate retries) after `sessionRetentionMs`, or
 *   earlier if there are too many.
 * - The GC threshold drops overwritten versions after `historyRetentionMs`. Readers can hold it back, unless the disk
 *   is full.
 *
 * A threshold is raised by a Raft command, so that all replicas drop the same data. Requests that may depend on dropped
 * data are rejected.
 *
 * The expiry threshold rises even if the in-memory session table holds only recent outcomes. Older outcomes are still
 * on disk, in the range's change log, which can be trimmed only below both thresholds (test: 'advances while a session
 * stays active').
 */
export class ThresholdAdvancer {
  readonly #deps: ThresholdAdvancerDeps
  /** Replicas whose threshold command is in flight. */
  readonly #inFlight: Readonly<Record<Kind, Set<Replica>>> = { expiryThreshold: new Set(), gcThreshold: new Set() }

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
   * Reports a follower's reads at old versions to the leader, well before it would raise the GC threshold past them.
   */
  #reportReaders(replica: Replica): void {
    const { oldRead } = replica.retention
    // A former leader may still have its readers marked as unknown. Its successor has set that mark for itself, and each
    // report would make it announce every commit to this replica.
    if (oldRead === NO_VERSION) return
    if (oldRead === null || oldRead < replica.machine.bookkeeping.gcThreshold) return
    this.#deps.reportReadToLeader(replica, oldRead)
  }

  #advanceSessionExpiry(replica: Replica): void {
    const { sessionOutcomesMax } = this.#deps.limits
    const { sessions } = replica.machine
    if (sessions.size > sessionOutcomesMax) {
      const threshold = sessions.thresholdToKeep(Math.ceil(sessionOutcomesMax * TRIM_TARGET_FRACTION))
      if (threshold !== null)
        return this.#propose(replica, { kind: 'expiryThreshold', threshold, trigger: 'sessionOutcomesMax' })
    }
    const threshold = replica.retention.sessionExpiryTarget
    if (threshold > sessions.threshold)
      this.#propose(replica, { kind: 'expiryThreshold', threshold, trigger: 'sessionRetentionMs' })
  }

  #advanceGcThreshold(replica: Replica): void {
    const { retention, machine } = replica
    const target = this.#deps.diskSpace.isLocalDiskFull ? retention.gcTarget : retention.gcTargetWithReaders
    const threshold = capAtOldest(target, machine.bookkeeping.open)
    if (threshold <= machine.bookkeeping.gcThreshold) return
    this.#propose(replica, { kind: 'gcThreshold', threshold, trigger: 'historyRetentionMs' })
  }

  #propose(
    replica: Replica,
    { kind, threshold, trigger }: { kind: Kind; threshold: Version; trigger: LimitName },
  ): void {
    const inFlight = this.#inFlight[kind]
    if (inFlight.has(replica)) return
    inFlight.add(replica)
    const accepted = replica.proposals.offer({
      make: (version): Command => ({ kind, version, threshold }),
      settle: () => void inFlight.delete(replica),
      ...INTERNAL_PROPOSAL,
    })
    if (!accepted) return void inFlight.delete(replica)
    this.#deps.limits.hit(trigger)
    this.#deps.markActive(replica)
  }
}

/**
 * Whether a threshold has risen since the last durable checkpoint. Garbage collection uses only checkpointed
 * thresholds.
 */
export function hasUncheckpointedThresholds({ durable, machine }: Pick<Replica, 'durable' | 'machine'>): boolean {
  if (durable === null) return false
  const { gcThreshold, expiryThreshold } = machine.bookkeeping
  return gcThreshold > durable.gcThreshold || expiryThreshold > durable.expiryThreshold
}
