import type { ReplicaDescriptor } from '../../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, ReplicaId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Logger } from '../../../../common/base/ports.js'
import type { Entry } from '../../../raft/types.js'
import type { Wal } from '../../../storage/types.js'
import type { FetchEntryMessage, FetchedEntryMessage, PeerMessage } from '../../base/ports.js'
import type { Replica } from '../../replica/replica.js'

export interface EntryRepairDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly wal: Pick<Wal, 'corruptIndexes' | 'reader'>
  /** Replaces the corrupt entry; calls `done` once that is durable. */
  repair(range: RangeId, entry: Entry, done: () => void): void
  /** No other replica has the entry any more, so the replica needs a snapshot. */
  onLost(replica: Replica, reason: string): void
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
  readonly logger: Logger
}

/**
 * Repairs corrupt Raft log entries by fetching them from other replicas. An entry with the same index and term is the
 * same entry (log matching, thesis 3.5). The index and term of a corrupt entry are still known, so the replica can
 * safely vote and acknowledge. Until the repair it does not campaign, and applies only the entries before the corrupt
 * one.
 */
export class EntryRepair {
  readonly #deps: EntryRepairDeps
  /** The repairs in progress. `missingOn` lists the replicas that replied that they do not have the entry. */
  readonly #repairs = new Map<
    RangeId,
    { readonly replica: Replica; index: LogIndex; readonly missingOn: Set<ReplicaId> }
  >()

  constructor(deps: EntryRepairDeps) {
    this.#deps = deps
  }

  /** Starts a repair if the replica's Raft log has corrupt entries. */
  watch(replica: Replica): void {
    const index = this.#firstUnappliedCorruptIndex(replica)
    replica.firstCorruptIndex = index
    if (index === null) this.#repairs.delete(replica.range)
    else this.#repairs.set(replica.range, { replica, index, missingOn: new Set() })
  }

  /**
   * Returns the first corrupt entry that still has to be applied. Corrupt entries that are already applied need no
   * repair, so this also lets the log be truncated past them.
   */
  #firstUnappliedCorruptIndex(replica: Replica): LogIndex | null {
    const corrupt = this.#deps.wal.corruptIndexes(replica.range)
    const needed = corrupt.find((index) => index > replica.applied)
    const last = corrupt.findLast((index) => index <= replica.applied)
    if (last !== undefined) replica.allowTruncationTo(last)
    return needed ?? null
  }

  get isWaiting(): boolean {
    return this.#repairs.size > 0
  }

  /** Asks the other replicas for the corrupt entries. Repeated until they answer. */
  poll(): void {
    for (const [range, { replica, index, missingOn }] of this.#repairs) {
      if (this.#deps.replicas.get(range) !== replica) this.#repairs.delete(range)
      else if (this.#firstUnappliedCorruptIndex(replica) !== index) this.watch(replica)
      else this.#sendFetch(replica, index, missingOn)
    }
  }

  #sendFetch(replica: Replica, index: LogIndex, missingOn: Set<ReplicaId>): void {
    const { range, id: from } = replica
    const others = repairSources(replica)
    if (isLost({ others, leader: replica.raft.leader, missingOn })) {
      // Keep the repair registered: the snapshot may end before this entry, and a later poll notices when it is no
      // longer needed.
      missingOn.clear()
      return this.#deps.onLost(replica, `entry ${index} of its Raft log is corrupt, and no other replica has it`)
    }
    const term = this.#deps.wal.reader(range).term(index)
    for (const { replica: to, node } of others) {
      if (!missingOn.has(to)) this.#deps.send(node, { type: 'fetchEntry', range, from, to, index, term })
    }
  }

  /** Another replica asks for an entry of the WAL. */
  onFetch(node: NodeId, { range, from, to, index, term }: FetchEntryMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (replica === undefined || replica.id !== to) return
    const entry = this.#find(replica, index)
    const found = entry?.term === term ? entry : null
    this.#deps.send(node, { type: 'fetchedEntry', range, from: to, to: from, index, entry: found })
    this.#deps.markActive(replica)
  }

  #find(replica: Replica, index: LogIndex): Entry | null {
    const { persisted } = replica.raft.status()
    if (index <= replica.truncated || index > persisted || this.#deps.wal.corruptIndexes(replica.range).includes(index))
      return null
    const bounds = { from: index, to: index, bytesMax: this.#deps.limits.entryBytesMax }
    return this.#deps.wal.reader(replica.range).entries(bounds)[0] ?? null
  }

  onFetched({ range, from, index, entry }: FetchedEntryMessage): void {
    const repair = this.#repairs.get(range)
    if (repair === undefined || repair.index !== index) return
    const { replica } = repair
    if (this.#firstUnappliedCorruptIndex(replica) !== index) return this.watch(replica)
    if (entry === null) {
      repair.missingOn.add(from)
      return
    }
    if (entry.index !== index || entry.term !== this.#deps.wal.reader(range).term(index)) return
    // No more requests until this entry is durable.
    this.#repairs.delete(range)
    this.#deps.repair(range, entry, () => {
      this.#deps.logger.log('info', 'entry repaired', { range, index, from })
      if (this.#deps.replicas.get(range) !== replica) return
      replica.raft.repaired(entry)
      this.watch(replica)
      this.#deps.markActive(replica)
    })
  }
}

/** Replicas that may have the entry: those of the applied descriptor on other nodes, and the leader. */
export function repairSources({
  id,
  descriptor,
  raft,
  leaderNode,
}: Replica): Pick<ReplicaDescriptor, 'replica' | 'node'>[] {
  const own = descriptor.replicas.find(({ replica }) => replica === id)?.node
  const others = descriptor.replicas.filter(({ node }) => node !== own)
  const { leader } = raft
  if (leader === null || leaderNode === null || others.some(({ replica }) => replica === leader)) return others
  return [...others, { replica: leader, node: leaderNode }]
}

/**
 * Whether to give up on fetching the entry: either all other replicas lack it, or the leader does. The leader's reply
 * is enough because its snapshot will cover the entry, and because the others may have been removed and never reply.
 */
function isLost(deps: {
  readonly others: readonly { readonly replica: ReplicaId }[]
  readonly leader: ReplicaId | null
  readonly missingOn: ReadonlySet<ReplicaId>
}): boolean {
  const { others, leader, missingOn } = deps
  if (leader !== null && missingOn.has(leader)) return true
  return others.length > 0 && others.every(({ replica }) => missingOn.has(replica))
}
