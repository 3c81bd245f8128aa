import type { LogIndex, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Buggify } from '../../common/base/ports.js'
import type { RangeMachine } from '../kv/machine.js'
import type { SessionTable } from '../kv/sessions.js'
import type { AppliedEntry, Bookkeeping, Command, SplitEffect, StateRecord } from '../kv/types.js'
import type { Raft } from '../raft/raft.js'
import type { Message } from '../raft/types.js'
import type { Checkpoint, StateChunk, StateStore } from '../storage/types.js'
import type { AddressBook } from './index/address-book.js'
import type { Replica } from './replica.js'

/** What the node provides to a replica. */
export interface ReplicaHost {
  readonly limits: Limits
  readonly state: StateStore
  readonly codec: EntryCodec
  /** Number of the log batch after which all entries known now are durable here. */
  walBatch(): number
  /** The node's clock in ticks. */
  tick(): number
  /** Log time: the lowest version for a command proposed now. */
  now(): Version
  monotonicMs(): number
  wallMs(): number
  readonly buggify: Buggify
  send(replica: Replica, message: Message): void
  /** Includes the replica in the next turn. */
  markActive(replica: Replica): void
  /** The state machine has applied an entry, which may have created records or a child range. Called in log order. */
  onApplied(replica: Replica, applied: AppliedEntry): void
  onSplit(replica: Replica, effect: SplitEffect, childStorages: Checkpoint['storages']): void
  onLeadership(replica: Replica): void
  /** The replica has applied a membership change, which may have removed it. */
  onMembershipChange(replica: Replica): void
  /** The core asks for snapshots for these replicas. */
  onSnapshotsNeeded(replica: Replica, to: readonly ReplicaId[]): void
}

/** Implemented by storage. It is passed in, as this module may import only storage's types. */
export interface EntryCodec {
  encodeCommands(commands: readonly Command[]): Uint8Array
  decodeCommands(payload: Uint8Array): readonly Command[]
  recordDigest(record: StateRecord): number
  /** The newest range version that this program supports. */
  readonly rangeVersion: number
  encodeChunk(chunk: StateChunk): Uint8Array
  /** Null: damaged, or not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
}

export interface ReplicaInit {
  readonly range: RangeId
  readonly id: ReplicaId
  readonly raft: Raft
  readonly addressBook: AddressBook
  readonly bookkeeping: Bookkeeping
  readonly sessions: SessionTable | null
  /** Empty: the replica has no state and waits for a snapshot. */
  readonly storages: Checkpoint['storages']
  /** Storages of a damaged state. */
  readonly invalidatedStorages: Checkpoint['storages']
  /** That state only lacks records, at places that the state database knows. */
  readonly isRepairable: boolean
  readonly applied: { readonly index: LogIndex; readonly term: Term }
  /** The newest checkpoint in our log; null if there is none yet. */
  readonly checkpoint: Checkpoint | null
  /** Estimated size of its log above `truncated`. */
  readonly logBytes: number
}

/** A state at `applied` that a snapshot has brought and that is durable. It replaces the replica's state. */
export interface StagedState {
  readonly machine: RangeMachine
  readonly storages: Checkpoint['storages']
  readonly applied: { readonly index: LogIndex; readonly term: Term }
}
