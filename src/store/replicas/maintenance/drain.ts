import type { RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { Replica } from '../replica.js'

/** After this time draining ends, even if this node still leads ranges. */
const GIVE_UP_MS = 5_000

/** Transfers every leadership of this node to the voter with the most up-to-date log (thesis 3.10). */
export class Drain {
  readonly #replicas: ReadonlyMap<RangeId, Replica>
  readonly #touch: (replica: Replica) => void
  readonly #untilMs: number
  readonly #done: () => void
  /** Attempts per range: if a voter does not take over it may be dead, so the next one is tried. */
  readonly #tries = new Map<RangeId, number>()
  #over = false

  constructor(parts: {
    replicas: ReadonlyMap<RangeId, Replica>
    touch(replica: Replica): void
    nowMs: number
    done(): void
  }) {
    this.#replicas = parts.replicas
    this.#touch = parts.touch
    this.#untilMs = parts.nowMs + GIVE_UP_MS
    this.#done = parts.done
  }

  /** Also covers ranges that were created meanwhile by a split, and new replicas. */
  look(nowMs: number): void {
    if (this.#over) return
    let waits = false
    for (const replica of this.#replicas.values()) {
      // Only when it no longer leads: a leader that may not campaign steps down at once, without a successor.
      if (!replica.leads) replica.setDraining()
      if (!replica.leads) continue
      const targets = transferTargetsOf(replica)
      if (targets.length === 0) continue
      waits = true
      if (replica.raft.isTransferring) continue
      const tries = this.#tries.get(replica.range) ?? 0
      this.#tries.set(replica.range, tries + 1)
      replica.takeTicks()
      if (replica.raft.transferLead(targets[tries % targets.length]!)) this.#touch(replica)
    }
    if (waits && nowMs < this.#untilMs) return
    this.#over = true
    this.#done()
  }
}

/** The other voters, the one with the most up-to-date log first. */
export function transferTargetsOf(replica: Replica): readonly ReplicaId[] {
  const { progress, configuration } = replica.raft.status()
  return progress
    .filter((each) => configuration.voters.includes(each.replica) && !each.forgotten)
    .sort((a, b) => b.match - a.match)
    .map((each) => each.replica)
}
