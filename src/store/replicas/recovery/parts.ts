import type { NodeId, RangeId } from '../../../common/base/ids.js'
import type { ReplicaFactory } from '../factory.js'
import type { KnownNodes } from '../index/known-nodes.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { LogTime } from '../log/log-time.js'
import type { LogWriter } from '../log/log-writer.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { Lifecycle } from '../state/lifecycle.js'
import type { StateSync } from '../state/state-sync.js'
import type { StoreOptions } from '../store-options.js'
import type { IdPool } from '../writes/id-pool.js'

export interface RecoveryParts
  extends Pick<StoreOptions, 'self' | 'log' | 'state' | 'codec' | 'clock' | 'logger' | 'roster'> {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: MetaIndex
  readonly nodes: KnownNodes
  readonly ids: IdPool
  readonly time: LogTime
  readonly writer: LogWriter
  readonly stateSync: StateSync
  readonly factory: ReplicaFactory
  readonly lifecycle: Lifecycle
  send(to: NodeId, message: PeerMessage): void
  touch(replica: Replica): void
  wake(): void
}
