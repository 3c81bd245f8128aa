import type { LogIndex, RangeId, ReplicaId, StorageId, Term, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify } from '../../../common/base/ports.js'
import type { SessionTable } from '../../kv/sessions.js'
import type { AppliedEntry, RangeStateMachine, SplitEffect } from '../../kv/state-machine.js'
import type { TransactionTable } from '../../kv/transactions/table.js'
import type { Command, RangeMetadata, StateRecord } from '../../kv/types.js'
import type { Raft } from '../../raft/raft.js'
import type { Message } from '../../raft/types.js'
import type { Checkpoint, StateChunk, StateStore } from '../../storage/types.js'
import type { AddressBook } from './address-book.js'

/** The services and event callbacks that the store provides to a replica of type `R`. */
export interface ReplicaHost<R = never> {
  readonly limits: Limits
  readonly state: StateStore
  readonly codec: EntryCodec
  /** The number of the WAL batch that makes all entries appended so far durable on this node. */
  walBatch(): number
  /** Returns a new storage id. Later state writes wait until it is durable, because they wait for `walBatch`. */
  allocateStorage(): StorageId
  /** The node's clock in ticks. */
  tick(): number
  /** This node's estimate of the cluster's time (see `LogTime`). A command proposed now gets at least this version. */
  now(): Version
  monotonicMs(): number
  wallMs(): number
  /** Lets the simulator force rare code paths, as in FoundationDB. */
  readonly buggify: Buggify
  send(replica: R, message: Message): void
  /** Includes the replica in the next loop iteration. */
  markActive(replica: R): void
  /** The state machine has applied an entry, which may have created records or a child range. Called in log order. */
  onApplied(replica: R, applied: AppliedEntry): void
  onSplit(replica: R, effect: SplitEffect, childStorages: Checkpoint['storages']): void
  onLeadership(replica: R): void
  /** The replica has applied a membership change, which may have removed it. */
  onMembershipChange(replica: R): void
  /** The Raft core requests snapshots for the followers in `to`. */
  onSnapshotsNeeded(replica: R, to: readonly ReplicaId[]): void
}

/** Encodes log entries and snapshot chunks. It is injected because this module may import only types from storage. */
export interface EntryCodec {
  encodeCommands(commands: readonly Command[]): Uint8Array
  decodeCommands(payload: Uint8Array): readonly Command[]
  recordDigest(record: StateRecord): number
  /** The newest range version that this binary supports. */
  readonly rangeVersion: number
  encodeChunk(chunk: StateChunk): Uint8Array
  /** Returns null if the bytes are corrupt or are not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
}

/**
 * The initial state from which `ReplicaFactory` constructs a replica.
 *
 * A replica's `storages` say under which storage id (a node-local LevelDB key prefix) each part of its span is stored.
 * A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins there.
 */
export interface ReplicaInit {
  readonly range: RangeId
  readonly id: ReplicaId
  readonly raft: Raft
  readonly addressBook: AddressBook
  readonly bookkeeping: RangeMetadata
  readonly sessions: SessionTable | null
  readonly transactions?: TransactionTable
  /** The storage ids that hold the replica's records. Empty if it has no state and is waiting for a snapshot. */
  readonly storages: Checkpoint['storages']
  /** The storages of a state that was invalidated because it is corrupt. */
  readonly invalidatedStorages: Checkpoint['storages']
  /** Whether the corruption is limited to known key intervals, whose records can be fetched from other replicas. */
  readonly isRepairable: boolean
  readonly applied: { readonly index: LogIndex; readonly term: Term }
  /** The newest checkpoint in the WAL; null if there is none yet. */
  readonly checkpoint: Checkpoint | null
  /** The estimated size of the Raft log above its truncation point. */
  readonly logBytes: number
}

/** A durable state as of entry `applied`, from a snapshot or a repair, that is ready to replace the replica's state. */
export interface StagedState {
  readonly machine: RangeStateMachine
  readonly storages: Checkpoint['storages']
  readonly applied: { readonly index: LogIndex; readonly term: Term }
}
