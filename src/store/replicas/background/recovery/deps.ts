import type { NodeId, RangeId } from '../../../../common/base/ids.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { PeerMessage } from '../../base/ports.js'
import type { LogTime } from '../../base/time/log-time.js'
import type { StoreOptions } from '../../loop/store-options.js'
import type { KnownNodes } from '../../node/index/known-nodes.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { RangeIdPool } from '../../node/index/range-id-pool.js'
import type { ReplicaFactory } from '../../node/state/factory.js'
import type { ReplicaLifecycle } from '../../node/state/lifecycle.js'
import type { StateSync } from '../../node/state/state-sync.js'
import type { Replica } from '../../replica/replica.js'

/**
 * The store components used by loss-of-quorum recovery, in which an operator rebuilds ranges that have permanently lost
 * a majority of their voters. The entry point is `RecoveryHandler`.
 */
export interface RecoveryDeps
  extends Pick<StoreOptions, 'self' | 'wal' | 'state' | 'codec' | 'clock' | 'logger' | 'peerRegistry'> {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: MetaIndex
  readonly nodes: KnownNodes
  readonly ids: RangeIdPool
  readonly time: LogTime
  readonly writer: WalWriter
  readonly stateSync: StateSync
  readonly factory: ReplicaFactory
  readonly lifecycle: ReplicaLifecycle
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
  wake(): void
}
