import type { ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import type { Entry } from '../../raft/types.js'
import type { Wal } from '../../storage/types.js'
import type { FetchEntryMessage, FetchedEntryMessage, PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'

export interface EntryRepairParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly log: Pick<Wal, 'corruptIndexes' | 'reader'>
  /** Replaces the damaged entry; calls `done` once that is durable. */
  repair(range: RangeId, entry: Entry, done: () => void): void
  /** No other replica has the entry any more, so the replica needs a snapshot. */
  onLost(replica: Replica, what: string): void
  send(to: NodeId, message: PeerMessage): void
  touch(replica: Replica): void
  readonly logger: Logger
}

/**
 * Restores damaged entries of our log from other replicas. Their index and term are known, so the replica has not
 * forgotten anything: it votes and acknowledges, but does not campaign, and applies only the entries before the damaged
 * one. An entry with the same index and term on another replica is the same entry (log matching, thesis 3.5).
 */
export class EntryRepair {
  readonly #parts: EntryRepairParts
  /** Replicas with damaged entries, and the other replicas that answered that they don't have the requested one. */
  readonly #damaged = new Map<
    RangeId,
    { readonly replica: Replica; index: LogIndex; readonly without: Set<ReplicaId> }
  >()

  constructor(parts: EntryRepairParts) {
    this.#parts = parts
  }

  /** Checks whether the replica's log has damaged entries. */
  watch(replica: Replica): void {
    const index = this.#firstOf(replica)
    replica.damagedFrom = index
    if (index === null) this.#damaged.delete(replica.range)
    else this.#damaged.set(replica.range, { replica, index, without: new Set() })
  }

  /** Damaged entries that are already applied are not needed: the next checkpoint truncates the log there. */
  #firstOf(replica: Replica): LogIndex | null {
    const damaged = this.#parts.log.corruptIndexes(replica.range)
    const needed = damaged.find((index) => index > replica.applied)
    const last = damaged.findLast((index) => index <= replica.applied)
    if (last !== undefined) replica.cutLogTo(last)
    return needed ?? null
  }

  get isWaiting(): boolean {
    return this.#damaged.size > 0
  }

  /** Asks the other replicas for the damaged entries. Repeated until they answer. */
  look(): void {
    for (const [range, { replica, index, without }] of this.#damaged) {
      if (this.#parts.replicas.get(range) !== replica) this.#damaged.delete(range)
      else if (this.#firstOf(replica) !== index) this.watch(replica)
      else this.#ask(replica, index, without)
    }
  }

  #ask(replica: Replica, index: LogIndex, without: Set<ReplicaId>): void {
    const { range, id: from } = replica
    const others = othersOf(replica)
    if (isLost({ others, leader: replica.raft.leader, without })) {
      // The replica stays in the list: a snapshot may end before this entry, and only the next call notices when it is
      // no longer needed.
      without.clear()
      return this.#parts.onLost(replica, `entry ${index} of its log is damaged, and no other replica has it`)
    }
    const term = this.#parts.log.reader(range).term(index)
    for (const { replica: to, node } of others) {
      if (!without.has(to)) this.#parts.send(node, { type: 'fetchEntry', range, from, to, index, term })
    }
  }

  /** Another replica asks for an entry of our log. */
  asked(node: NodeId, { range, from, to, index, term }: FetchEntryMessage): void {
    const replica = this.#parts.replicas.get(range)
    if (replica === undefined || replica.id !== to) return
    const entry = this.#find(replica, index)
    const found = entry?.term === term ? entry : null
    this.#parts.send(node, { type: 'fetchedEntry', range, from: to, to: from, index, entry: found })
    this.#parts.touch(replica)
  }

  #find(replica: Replica, index: LogIndex): Entry | null {
    const { persisted } = replica.raft.status()
    if (index <= replica.truncated || index > persisted || this.#parts.log.corruptIndexes(replica.range).includes(index))
      return null
    const bounds = { from: index, to: index, bytesMax: this.#parts.limits.entryBytesMax }
    return this.#parts.log.reader(replica.range).entries(bounds)[0] ?? null
  }

  answered({ range, from, index, entry }: FetchedEntryMessage): void {
    const open = this.#damaged.get(range)
    if (open === undefined || open.index !== index) return
    const { replica } = open
    if (this.#firstOf(replica) !== index) return this.watch(replica)
    if (entry === null) {
      open.without.add(from)
      return
    }
    if (entry.index !== index || entry.term !== this.#parts.log.reader(range).term(index)) return
    // No more requests until this entry is durable.
    this.#damaged.delete(range)
    this.#parts.repair(range, entry, () => {
      this.#parts.logger.log('info', 'entry repaired', { range, index, from })
      if (this.#parts.replicas.get(range) !== replica) return
      replica.raft.repaired(entry)
      this.watch(replica)
      this.#parts.touch(replica)
    })
  }
}

/** Replicas that may have the entry: those of the applied descriptor on other nodes, and the leader. */
export function othersOf({ id, descriptor, raft, leaderNode }: Replica): Pick<ReplicaDescriptor, 'replica' | 'node'>[] {
  const own = descriptor.replicas.find(({ replica }) => replica === id)?.node
  const others = descriptor.replicas.filter(({ node }) => node !== own)
  const { leader } = raft
  if (leader === null || leaderNode === null || others.some(({ replica }) => replica === leader)) return others
  return [...others, { replica: leader, node: leaderNode }]
}

/**
 * Replicas in the applied descriptor may have been removed since, and then never answer. So the leader's answer is
 * enough: its log begins after the entry, and its state includes it.
 */
function isLost(parts: {
  readonly others: readonly { readonly replica: ReplicaId }[]
  readonly leader: ReplicaId | null
  readonly without: ReadonlySet<ReplicaId>
}): boolean {
  const { others, leader, without } = parts
  if (leader !== null && without.has(leader)) return true
  return others.length > 0 && others.every(({ replica }) => without.has(replica))
}
