import type { NodeId, RangeId, Version } from '../../common/base/ids.js'
import type { Message } from '../raft/types.js'
import type { Arrangement } from './allocator/arrangement.js'
import { EarlyVotes } from './early-votes.js'
import type { KnownNodes } from './index/known-nodes.js'
import type { MetaDuties } from './index/meta-duties.js'
import type { Placement } from './membership/placement.js'
import type { Replacement } from './membership/replacement.js'
import { removalOf, type Strays } from './membership/strays.js'
import type { AdvanceMessage, PeerMessage } from './ports.js'
import type { Recovery } from './recovery/recovery.js'
import type { Replica } from './replica.js'
import type { SnapshotReceiver } from './snapshots/receiver.js'
import type { SnapshotSender } from './snapshots/sender.js'
import type { Digests } from './maintenance/digests.js'
import type { DiskRoom } from './maintenance/disk-room.js'
import type { EntryRepair } from './maintenance/entry-repair.js'
import type { StateRepair } from './maintenance/state-repair.js'
import type { IdPool } from './writes/id-pool.js'

export interface PeerMessageParts {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly nodes: KnownNodes
  readonly duties: MetaDuties
  readonly ids: IdPool
  readonly recovery: Recovery
  readonly room: DiskRoom
  readonly arrangement: Arrangement
  readonly strays: Strays
  readonly placement: Placement
  readonly replacement: Replacement
  readonly sender: SnapshotSender
  readonly receiver: SnapshotReceiver
  readonly repair: EntryRepair
  readonly stateRepair: StateRepair
  readonly digests: Digests
  /** Makes the log of a range reach a version, which the leader does with an empty entry if necessary. */
  advance(replica: Replica, version: Version): void
  monotonicMs(): number
  send(to: NodeId, message: PeerMessage): void
  touch(replica: Replica): void
}

/** Dispatches the messages of other nodes. */
export class PeerMessages {
  readonly #parts: PeerMessageParts
  readonly #early: EarlyVotes

  constructor(parts: PeerMessageParts) {
    this.#parts = parts
    this.#early = new EarlyVotes(parts.monotonicMs)
  }

  takeEarlyVotes(): void {
    if (this.#early.isEmpty) return
    for (const { from, message } of this.#early.take(this.#parts.replicas)) this.#step(from, message)
  }

  take(from: NodeId, message: PeerMessage): void {
    const { duties, ids, room, nodes, placement, replacement, sender, receiver, repair, stateRepair, digests } =
      this.#parts
    switch (message.type) {
      case 'report':
        for (const node of message.nodes) nodes.seen(node)
        return duties.reported(message.descriptors, message.nodes)
      case 'allocate':
        return duties.allocateRanges(message.count, (first) =>
          this.#parts.send(from, { type: 'allocated', request: message.request, first }),
        )
      case 'recovered':
        return this.#parts.recovery.keep(message.record)
      case 'allocated':
        return ids.allocated(message.request, message.first)
      case 'full':
        return room.heard(from)
      case 'absent':
        return replacement.absent(from, message)
      case 'vacant':
        return replacement.vacant(from, message)
      case 'place':
        return placement.place(from, message)
      case 'removed':
        return this.#parts.strays.removed(message)
      case 'doubt':
        return this.#parts.strays.asked(from, message)
      case 'invite':
        return placement.invited(from, message)
      case 'willing':
        return replacement.willing(from, message)
      case 'survey':
      case 'figures':
      case 'order':
      case 'pin':
        return this.#parts.arrangement.take(from, message)
      case 'snapshotOffer':
        return receiver.offered(from, message)
      case 'snapshotPull':
        return sender.pulled(from, message)
      case 'snapshotChunk':
        return receiver.chunk(from, message)
      case 'snapshotRefused':
        receiver.refused(from, message)
        return sender.refused(from, message)
      case 'fetchEntry':
        return repair.asked(from, message)
      case 'fetchedEntry':
        return repair.answered(message)
      case 'fetchRecords':
        return stateRepair.asked(from, message)
      case 'fetchedRecords':
        return stateRepair.answered(message)
      case 'digest':
        return digests.received(message)
      case 'beat':
        // NodeWatch took it on arrival.
        return
      case 'advance':
        return this.#advance(message)
      default:
        return this.#step(from, message)
    }
  }

  #advance({ range, version }: AdvanceMessage): void {
    const replica = this.#parts.replicas.get(range)
    if (!replica?.leads) return
    replica.retention.readers.read(version)
    this.#parts.advance(replica, version)
  }

  #step(from: NodeId, message: Message): void {
    const replica = this.#parts.replicas.get(message.range)
    if (replica === undefined && message.type === 'vote') this.#early.keep(from, message)
    if (replica === undefined || replica.id !== message.to) return this.#parts.placement.unknown(from, message)
    if (replica.book.hears(message.from, from)) {
      replica.takeTicks()
      replica.raft.step(message)
      return this.#parts.touch(replica)
    }
    // A removed replica can't depose the leader, but would ask for votes for ever if it were not told (thesis 4.2.3).
    if (replica.book.isRemoved(message.from) && isAsking(message)) {
      this.#parts.send(from, removalOf(message.from, replica))
    }
  }
}

function isAsking({ type }: Message): boolean {
  return type === 'preVote' || type === 'vote' || type === 'wake' || type === 'append' || type === 'heartbeat'
}
