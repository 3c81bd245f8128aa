import type { NodeId, ReplicaId } from '../../../../common/base/ids.js'

/** A replica counts as gone once its node has reported that for this long. */
const CONFIRM_AFTER_MS = 1_000
/** A report that is not repeated within this time is dropped: a delayed copy of an old answer proves nothing. */
const STALE_AFTER_MS = 1_000

interface Vacancy {
  readonly node: NodeId
  readonly nonce: number
  readonly sinceMs: number
  lastReportMs: number
}

/**
 * Lets a range's leader decide when a replica is permanently lost, for example because its disk was wiped.
 *
 * A node sends `vacant` to say that it lacks a replica which the descriptor lists, and would accept a new one. The
 * report carries a nonce, which the leader must send back to have the new replica created. This class tracks the
 * reports of one Raft term.
 */
export class Vacancies {
  readonly #vacancies = new Map<ReplicaId, Vacancy>()
  /** For the ids that this leader assigned: the nonce with which the node will create the replica. */
  readonly #nonces = new Map<ReplicaId, number>()

  record(replica: ReplicaId, { node, nonce, nowMs }: { node: NodeId; nonce: number; nowMs: number }): void {
    const known = this.#vacancies.get(replica)
    const isRepeated = known?.nonce === nonce && known.node === node && nowMs - known.lastReportMs <= STALE_AFTER_MS
    if (isRepeated) known.lastReportMs = nowMs
    else this.#vacancies.set(replica, { node, nonce, sinceMs: nowMs, lastReportMs: nowMs })
  }

  isLost(replica: ReplicaId, nowMs: number): boolean {
    const known = this.#vacancies.get(replica)
    if (known === undefined || nowMs - known.lastReportMs > STALE_AFTER_MS) return false
    return nowMs - known.sinceMs >= CONFIRM_AFTER_MS
  }

  /**
   * Records that a new id replaces a lost one. The node will create it when it gets back the nonce that it sent for the
   * old id.
   */
  recordReplacement({ replica, for: lost }: { replica: ReplicaId; for: ReplicaId }): void {
    const vacancy = this.#vacancies.get(lost)
    if (vacancy !== undefined) this.#nonces.set(replica, vacancy.nonce)
    this.#vacancies.delete(lost)
  }

  /** Records the nonce with which the new replica's node accepted its invitation. */
  recordInvite(replica: ReplicaId, nonce: number): void {
    this.#nonces.set(replica, nonce)
  }

  nonceFor(replica: ReplicaId): number | null {
    return this.#nonces.get(replica) ?? null
  }
}
