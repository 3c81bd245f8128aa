import type { Descriptor, Span } from './descriptor.js'
import type { IncarnationId, Generation, LogIndex, NodeId, RangeId, ReplicaId, Term, Version } from './ids.js'

/** What is exchanged to recover ranges that have lost their majority for good (decision 0038). */

export interface RaftLogPosition {
  readonly index: LogIndex
  readonly term: Term
}

export interface ReplicaInventory {
  readonly replica: ReplicaId
  /** As applied. */
  readonly descriptor: Descriptor
  /** Of the last configuration in its log: one set, or two during a joint change. None if it has never had a state. */
  readonly voters: readonly (readonly ReplicaId[])[]
  /** 'repairing': damaged, and it asks other replicas for what it lacks. */
  readonly state: 'intact' | 'repairing' | 'damaged' | 'none'
  /** It leads, and has committed an entry of its term. */
  readonly serves: boolean
  readonly clock: Version
  readonly truncated: LogIndex
  readonly applied: LogIndex
  /** How far it could apply its log: up to the end, or a damaged entry. */
  readonly reach: RaftLogPosition
  readonly last: RaftLogPosition
  readonly isLogDamaged: boolean
}

/** A node with the marks of its rejoins so far. Only a later rejoin lets a lost node in again. */
export interface NodeRejoins {
  readonly node: NodeId
  readonly rejoins: readonly IncarnationId[]
}

/** The only mark of an id that is given up in case a node has it. Not a field, as 0.1.0 refuses records with new ones. */
export const RESERVED_ID_MARKER = 0 as IncarnationId

/** Those that are known to exist. */
export function knownLostNodes(lost: readonly NodeRejoins[]): NodeId[] {
  return lost.filter(({ rejoins }) => !rejoins.includes(RESERVED_ID_MARKER)).map(({ node }) => node)
}

export interface PeerInventory extends NodeRejoins {
  /** Within the last seconds. */
  readonly isHeard: boolean
  readonly isKeptOut: boolean
}

export interface IdCounters {
  readonly node: NodeId
  readonly range: RangeId
  readonly generation: Generation
  readonly metaReplica: ReplicaId
}

export interface NodeInventory {
  readonly node: NodeId
  readonly replicas: readonly ReplicaInventory[]
  readonly peers: readonly PeerInventory[]
  readonly highest: IdCounters
  readonly records: readonly RecoveryRecord[]
}

/** Acknowledged writes to `span` with a version above `after` may be missing. */
export interface PossibleLoss {
  readonly span: Span
  readonly after: Version
}

/** Never changed, and kept by every node for ever. */
export interface RecoveryRecord {
  /** Milliseconds since the epoch. Identifies the record. */
  readonly atMs: number
  readonly lost: readonly NodeRejoins[]
  readonly losses: readonly PossibleLoss[]
}

/** A replica as it was surveyed. If it has changed since, the step that names it is skipped. */
export interface ReplicaRef {
  readonly range: RangeId
  readonly replica: ReplicaId
  readonly reach: RaftLogPosition
}

export type RecoveryStep =
  /** Applies the log, committed or not. */
  | { readonly kind: 'replay'; readonly source: ReplicaRef }
  /** Removes a replica that has nothing which another one does not have newer. */
  | { readonly kind: 'discard'; readonly source: ReplicaRef }
  /** Replaces the source by one new range for each span. Without a source these are empty. */
  | { readonly kind: 'refound'; readonly source: ReplicaRef | null; readonly spans: readonly Span[] }

export type RecoveryCommand =
  /** Asks for a page of the node's survey, as JSON. Offset 0 takes a new one; `reader` names it for the other pages. */
  | { readonly kind: 'survey'; readonly reader: number; readonly offset: number }
  | { readonly kind: 'record'; readonly record: RecoveryRecord }
  /** `next`: ids above all that were in use. */
  | { readonly kind: 'steps'; readonly steps: readonly RecoveryStep[]; readonly next: IdCounters }

/** A shorter page is the last one. */
export const INVENTORY_PAGE_CHARACTERS = 256 * 1024
