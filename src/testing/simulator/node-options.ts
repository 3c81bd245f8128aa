import type { NodeInfo } from '../../common/base/descriptor.js'
import type { ClusterId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Logger, RarePath } from '../../common/base/ports.js'
import type { AppliedEntry } from '../../store/kv/state-machine.js'
import type { BootstrapConfig } from '../../store/replicas/base/bootstrap-config.js'
import type { PeerMessage } from '../../store/replicas/base/ports.js'
import type { Replica } from '../../store/replicas/replica/replica.js'
import type { StateGap, Wal, WalItem } from '../../store/storage/types.js'
import type { PeerWire } from './world/peer-sessions.js'
import type { SeededRandom } from './world/random.js'
import type { Scheduler } from './world/scheduler.js'
import type { StateSafeguard } from './world/state-db.js'

/** Observes what a node does. The node calls these methods synchronously. */
export interface NodeObserver<Node> {
  /** The node has opened its WAL and has not used its contents yet. */
  onWalOpened(node: Node, log: Wal): void
  /** The node starts writing these items to its WAL. Returns a function to call once they are durable. */
  onWalWrite(node: Node, items: readonly WalItem[]): () => void
  onSent(node: Node, messages: readonly PeerMessage[]): void
  onApplied(node: Node, replica: Replica, applied: AppliedEntry): void
  /** The node writes records with these physical keys to its state database. */
  onStateWrite(node: Node, keys: readonly Uint8Array[]): void
  /** The node deletes records with these physical keys from its state database. */
  onStateDelete(node: Node, keys: readonly Uint8Array[], gaps: readonly StateGap[]): void
  onServing(node: Node): void
  /**
   * The node has found that its WAL may lack votes or acknowledged entries. It moves the WAL aside and starts with an
   * empty one.
   */
  onWalLost(node: Node): void
  /** The process has exited through `fatal`, or its code has thrown. */
  onFailed(node: Node, reason: string): void
  /** The node must stop, because it or a peer has found that its disk may lack votes or acknowledged entries. */
  onRejected(node: Node, reason: string): void
}

/** The configuration that a node shares with its processes. `Node` is `SimNode`, which cannot be imported here without a cycle. */
export interface SimNodeOptions<Node> {
  readonly cluster: ClusterId
  readonly info: NodeInfo
  readonly bootstrap: BootstrapConfig
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  readonly observer: NodeObserver<Node>
  readonly wire: (node: Node) => PeerWire
  /** Maximum duration of a WAL sync, in milliseconds. */
  readonly syncMsMax: number
  readonly clockOffsetMs: number
  readonly limits: Limits
  /** The safeguards of the simulated state database that are disabled. */
  readonly disabledSafeguards: readonly StateSafeguard[]
  /** Decides whether to force a rare code path, using the process's random generator. */
  buggify(path: RarePath, random: SeededRandom): boolean
  readonly logger?: Logger
}
