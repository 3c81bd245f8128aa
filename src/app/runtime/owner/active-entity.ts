import type { EntityMachine, Transition } from '../../model/entity/machine.js'
import type { EntityKey } from '../../model/entity/rows.js'
import type { HandlerGuard } from './handler-guard.js'
import type { ShardServices } from './services.js'

/** What the parts of an `Activation`, such as its outbox, timers and watchers, use of it. */
export interface ActiveEntity {
  readonly shard: ShardServices
  /** The entity's shard and id. */
  readonly key: EntityKey
  /** The last revision that is durable. Messages and updates of later revisions must not be sent yet. */
  readonly committed: number
  /** Null while the entity is being loaded, or if it cannot run. */
  readonly machine: EntityMachine | null
  readonly guard: HandlerGuard
  /** Runs `action` now, or after the load in progress, even if that fails. It never runs once the shard is lost. */
  whenLoaded(action: () => void): void
  /** Adds a transition that the machine has just taken to the shard's next batch. */
  record(machine: EntityMachine, transition: Transition): void
  /** Loads the entity again if a transition was aborted after it had changed the state. */
  reloadIfStale(): void
}
