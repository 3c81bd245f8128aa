import type { HoldfastError } from '../../../../common/base/errors.js'
import type { EntityMachine, Step } from '../../../model/entity/machine.js'
import type { TimeLimit } from '../../../model/entity/view.js'
import type { Invocation } from '../../base/ports.js'
import type { FailureIndex } from '../failures.js'
import type { ActiveEntity, ShardServices } from '../services.js'
import type { Ticker } from './ticker.js'

/** What the live state of an entity uses of its `Activation`. */
export interface LiveActivation extends ActiveEntity {
  readonly shard: ShardServices & { readonly failures: FailureIndex; readonly ticker: Ticker }
  /** Provides each caller's encoded input. It is null only for entity types without presence and live state. */
  readonly presence: { inputs(): ReadonlyMap<string, Uint8Array> } | null
  /** Runs user code under the watchdog, or throws if it has blocked a host before. */
  runUnlessQuarantined<T>(action: () => T, invocation: Invocation): T
  /** A view that has blocked a host runs with a time limit, so that it need not be disabled (decision 0132). */
  timeLimitOf(handler: string): TimeLimit | undefined
  /** Runs a tick, and records its step if it has one. Returns false if it has failed, or must wait for a receiver. */
  tryTick(machine: EntityMachine, tick: () => Step | null, onError: (error: HoldfastError) => void): boolean
}
