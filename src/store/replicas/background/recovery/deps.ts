import type { NodeInfo } from '../../../../common/base/descriptor.js'
import type { NodeId, RangeId } from '../../../../common/base/ids.js'
import type { Clock, Logger } from '../../../../common/base/ports.js'
import type { StateStore, Wal } from '../../../storage/types.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { PeerMessage, PeerRegistry } from '../../base/ports.js'
import type { LogTime } from '../../base/time/log-time.js'
import type { KnownNodes } from '../../node/index/known-nodes.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { RangeIdAllocator } from '../../node/index/range-id-allocator.js'
import type { ReplicaFactory } from '../../node/state/factory.js'
import type { ReplicaLifecycle } from '../../node/state/lifecycle.js'
import type { StateSync } from '../../node/state/state-sync.js'
import type { Replica } from '../../replica/replica.js'
import type { EntryCodec } from '../../replica/types.js'

/**
 * The store components used by loss-of-quorum recovery, in which an operator rebuilds ranges that have permanently lost
 * a majority of their voters. The entry point is `RecoveryHandler`.
 */
export interface RecoveryDeps {
  readonly self: NodeInfo
  readonly wal: Wal
  readonly state: StateStore
  readonly codec: EntryCodec
  readonly clock: Clock
  readonly logger: Logger
  readonly peerRegistry: PeerRegistry
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: MetaIndex
  readonly nodes: KnownNodes
  readonly ids: RangeIdAllocator
  readonly time: LogTime
  readonly writer: WalWriter
  readonly stateSync: StateSync
  readonly factory: ReplicaFactory
  readonly lifecycle: ReplicaLifecycle
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
  wake(): void
}
