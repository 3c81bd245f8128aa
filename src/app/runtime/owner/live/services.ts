import type { Backpressure } from '../backpressure.js'
import type { FailureIndex } from '../failures.js'
import type { ShardServices } from '../services.js'
import type { TransitioningEntity } from '../transition-runner.js'
import type { Ticker } from './ticker.js'

/** What the live state of an entity uses of its `Activation`. */
export interface LiveActivation extends TransitioningEntity {
  readonly shard: ShardServices & { readonly failures: FailureIndex; readonly ticker: Ticker }
  /** Provides each caller's encoded input. It is null only for entity types without presence and live state. */
  readonly presence: { inputs(): ReadonlyMap<string, Uint8Array> } | null
  readonly outbox: { readonly backpressure: Backpressure | null } | null
}
