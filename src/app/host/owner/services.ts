/** What the code of a single entity may use of its host and its shard. These interfaces keep the imports acyclic. */

import type { EntityDefinition } from '../../entity/definition.js'
import type { Outcome } from '../../entity/outcome.js'
import type { EntityKey, PendingMessage, RowWrite, ShardKey } from '../../entity/rows.js'
import type { Failure } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Router } from '../routing/router.js'
import type { CommitBatcher } from './commit-batcher.js'
import type { Fence } from './fence.js'
import type { TimeSlice } from './time-slice.js'

/** The host-wide services, implemented by `ShardOwner`. */
export interface HostServices {
  readonly ports: AppPorts
  readonly router: Router
  /** Outstanding work summed over all shards of the host, for admission control. */
  readonly load: { bytes: number; watchers: number; viewBytes: number; reads: number }
  readonly slice: TimeSlice
  readonly memory: { feedBytes: number; grow(activations: number, bytes: number): void }
}

/** The services of a claimed shard. `Shard` implements and documents them. */
export interface ShardServices {
  readonly host: HostServices
  readonly definition: EntityDefinition
  readonly key: ShardKey
  readonly fence: Fence
  readonly commits: CommitBatcher
  readonly phase: 'claiming' | 'owned' | 'releasing' | 'ended'
  readonly end: (error: unknown) => void
  confirmOwnership(action: () => void): void
  afterConfirmedCommit(action: () => void): void
  read<T>(read: () => Promise<T>, callbacks: ReadCallbacks<T>, watcherLoadOf?: string): void
  setAlarm(id: string, atMs: number): void
  trackViewBytes(bytes: number): void
  nowMs(): number
}

export interface ReadCallbacks<T> {
  done(value: T): void
  failed(error: unknown): void
}

/** What an entity's outbox and watchers use of its `Activation`, which documents the members. */
export interface ActiveEntity {
  readonly shard: ShardServices
  readonly key: EntityKey
  readonly committed: number
  whenLoaded(action: () => void): void
  settleMessage(message: PendingMessage, outcome: Outcome): boolean
  resendMessage(message: PendingMessage, deletion: RowWrite): Failure | null
  runUserCode<T>(action: () => T): T
}
