import type { NodeId, RangeId } from '../../../common/base/ids.js'
import type { ReplicaFactory } from '../factory.js'
import type { KnownNodes } from '../index/known-nodes.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { LogTime } from '../log/log-time.js'
import type { WalWriter } from '../log/wal-writer.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { ReplicaLifecycle } from '../state/lifecycle.js'
import type { StateSync } from '../state/state-sync.js'
import type { StoreOptions } from '../store-options.js'
import type { RangeIdPool } from '../writes/range-id-pool.js'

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
