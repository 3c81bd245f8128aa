import type { NodeInfo } from '../../common/base/descriptor.js'
import type { IncarnationId, ClusterId, NodeId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { OverloadDetector } from '../../common/base/overload.js'
import type { Buggify, Clock, Fatal, Logger, Metrics, Random } from '../../common/base/ports.js'
import type { AppliedEntry } from '../kv/types.js'
import type { NodeSecurity } from '../../common/protocol/status.js'
import type { Wal, StateStore, StateDbHealth } from '../storage/types.js'
import type { BootstrapConfig } from './factory.js'
import type { PeerTransport, Roster } from './ports.js'
import type { Replica } from './replica.js'
import type { EntryCodec } from './replica-types.js'

/** Where a node stands. */
export interface Site {
  /** Failure domains, the widest first and the host last. */
  readonly domains: readonly string[]
  /** Size of its disk; null: unknown. */
  readonly capacityBytes: number | null
}

export interface StoreOptions {
  readonly cluster: ClusterId
  /** This node's id and the addresses at which others reach it. */
  readonly self: NodeInfo
  readonly site: Site
  /** Only for the status. */
  readonly security?: NodeSecurity
  readonly incarnation: IncarnationId
  /** The nodes and ranges that the cluster started with. Ranges without a replica on this node are ignored. */
  readonly bootstrap: BootstrapConfig
  readonly wal: Wal
  readonly state: StateStore
  readonly codec: EntryCodec
  readonly transport: PeerTransport
  readonly roster: Roster
  readonly clock: Clock
  /** For how long the event loop has been at work so far, in turns and between them. */
  busyMs(): number
  /** Shared with the state store. It is told how late the ticks are. */
  readonly overload: OverloadDetector
  readonly random: Random
  readonly logger: Logger
  readonly fatal: Fatal
  /** Default: none are recorded. */
  readonly metrics?: Metrics
  /** What was found when the state store was opened. Default: it is intact. */
  readonly stateVerdict?: StateDbHealth
  readonly limits: Limits
  /** Triggers rare code paths in simulations. Default: never. */
  readonly buggify?: Buggify
  /** Called for a new node, and when a node's addresses change. */
  onNode?(info: NodeInfo): void
  /** Called for a node that was decommissioned, once it is not connected. */
  onNodeLeft?(node: NodeId): void
  /** For checkers and tests: called for every entry that a replica of this node applies, in order. */
  onApplied?(replica: Replica, applied: AppliedEntry): void
}
