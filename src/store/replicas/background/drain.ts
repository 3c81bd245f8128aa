import type { RangeId } from '../../../common/base/ids.js'
import type { Replica } from '../replica/replica.js'
import { transferTargetsOf } from '../replica/transfer-targets.js'

/** After this time draining ends, even if this node still leads ranges. */
const DRAIN_TIMEOUT_MS = 5_000

/**
 * Drains a node before it shuts down, so that its ranges need not wait for an election timeout. Each leadership is
 * transferred to the voter with the most up-to-date log (thesis 3.10).
 */
export class Drain {
  readonly #replicas: ReadonlyMap<RangeId, Replica>
  readonly #markActive: (replica: Replica) => void
  readonly #untilMs: number
  readonly #done: () => void
  /** Attempts per range: if a voter does not take over it may be dead, so the next one is tried. */
  readonly #attempts = new Map<RangeId, number>()
  #isFinished = false

  constructor(deps: {
    replicas: ReadonlyMap<RangeId, Replica>
    markActive(replica: Replica): void
    nowMs: number
    done(): void
  }) {
    this.#replicas = deps.replicas
    this.#markActive = deps.markActive
    this.#untilMs = deps.nowMs + DRAIN_TIMEOUT_MS
    this.#done = deps.done
  }

  /**
   * Starts or retries the transfers. It scans all replicas each time, to include those created since the drain began.
   */
  poll(nowMs: number): void {
    if (this.#isFinished) return
    let hasLeaderships = false
    for (const replica of this.#replicas.values()) {
      // `setDraining` stops a replica from campaigning. On a leader, it would cause an immediate step-down without a
      // successor.
      if (!replica.isLeader) replica.setDraining()
      if (!replica.isLeader) continue
      const targets = transferTargetsOf(replica)
      if (targets.length === 0) continue
      hasLeaderships = true
      if (replica.raft.isTransferring) continue
      const attempts = this.#attempts.get(replica.range) ?? 0
      this.#attempts.set(replica.range, attempts + 1)
      replica.syncTicks()
      if (replica.raft.transferLeadership(targets[attempts % targets.length]!)) this.#markActive(replica)
    }
    if (hasLeaderships && nowMs < this.#untilMs) return
    this.#isFinished = true
    this.#done()
  }
}
