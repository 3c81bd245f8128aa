import type { Key } from '../../common/base/ids.js'
import type { LimitValues } from '../../common/base/limits.js'
import type { Logger } from '../../common/base/ports.js'
import type { RareChances } from './plans/rare-paths.js'
import type { LinkQuality } from './world/network.js'
import type { StateSafeguard } from './world/state-db.js'

/** The options of `SimCluster`, which runs a whole cluster in one process on virtual time. */
export interface SimClusterOptions {
  /** Seeds everything that is random. */
  readonly seed: number | string
  /** The number of nodes. Default 3. */
  readonly nodes?: number
  /** The number of replicas per range, placed on the first nodes. Default: one per node. */
  readonly replicas?: number
  /** Stored keys at which the data is split into ranges, in order. Default: one data range. */
  readonly splitAt?: readonly Key[]
  /** The nodes of each data range, in key order. Default: those of the meta range. */
  readonly placement?: readonly (readonly number[])[]
  /** The range version that the cluster starts with. Default: the newest. */
  readonly rangeVersion?: number
  /** The locality tiers of each node, to which its host is appended. Default: none. */
  readonly localities?: readonly (readonly string[])[]
  /** Quality of the network links. Default: about 0.3 ms one way, no losses. */
  readonly quality?: LinkQuality
  /** Maximum duration of a WAL sync. Default 1 ms. */
  readonly syncMsMax?: number
  /** What the wall clocks show at first, in milliseconds since the Unix epoch. Default `EPOCH_MS`. */
  readonly startAtMs?: number
  /** Offset of each node's wall clock. Default 0. */
  readonly clockOffsetsMs?: readonly number[]
  /** Limits of nodes and clients that differ from `simulatedLimits`. */
  readonly limits?: Partial<LimitValues>
  /** The probability of forcing each rare code path, like FoundationDB's BUGGIFY. Default 0. */
  readonly rare?: RareChances
  /** Safeguards against LevelDB's weaknesses to disable, in order to test that they are necessary. Default: none. */
  readonly disabledSafeguards?: readonly StateSafeguard[]
  /** Whether clients may reach a node through another, as real ones do. Default false, so that a cut link isolates. */
  readonly forwarding?: boolean
  /** Freeze all messages, so that changing one throws. Default false, as it costs time. */
  readonly freeze?: boolean
  /** Number of events kept as text. Default 0. */
  readonly keepEvents?: number
  readonly logger?: Logger
}
