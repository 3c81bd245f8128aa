import type { NodeInfo } from '../../../common/base/descriptor.js'
import type { ClusterId, IncarnationId, NodeId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { OverloadDetector } from '../../../common/base/overload.js'
import type { Buggify, Clock, Fatal, Logger, Metrics, Random } from '../../../common/base/ports.js'
import type { NodeSecurity } from '../../../common/protocol/status.js'
import type { AppliedEntry } from '../../kv/state-machine.js'
import type { PurgeRecord } from '../../storage/purge-record.js'
import type { DiskUsage, StateDbHealth, StateStore, Wal } from '../../storage/types.js'
import type { BootstrapConfig } from '../base/bootstrap-config.js'
import type { NodeSite, PeerRegistry, PeerTransport } from '../base/ports.js'
import type { Replica } from '../replica/replica.js'
import type { EntryCodec } from '../replica/types.js'

/** The configuration and ports of a `Store`. The server passes real ports, and the simulator passes simulated ones. */
export interface StoreOptions {
  readonly cluster: ClusterId
  /** This node's id and the addresses at which others reach it. */
  readonly self: NodeInfo
  readonly site: NodeSite
  /** Used only for status reports. */
  readonly security?: NodeSecurity
  readonly softwareVersion?: string
  readonly incarnation: IncarnationId
  /** The nodes and ranges that the cluster started with. Ranges without a replica on this node are ignored. */
  readonly bootstrap: BootstrapConfig
  readonly disk: DiskUsage
  /** Some of the data files that were deleted or replaced, although the node needs them. By default there are none. */
  lostFiles?(): readonly string[]
  readonly purgeRecord: PurgeRecord
  readonly wal: Wal
  readonly state: StateStore
  readonly codec: EntryCodec
  readonly transport: PeerTransport
  readonly peerRegistry: PeerRegistry
  readonly clock: Clock
  /** The total time for which the process's event loop has been busy, inside or outside the store. */
  busyMs(): number
  /** The overload detector, shared with the state store. The store reports to it how late its ticks fire. */
  readonly overload: OverloadDetector
  readonly random: Random
  readonly logger: Logger
  readonly fatal: Fatal
  /** By default no metrics are recorded. */
  readonly metrics?: Metrics
  /** The result of the integrity check when the state store was opened. By default it is assumed to be intact. */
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
