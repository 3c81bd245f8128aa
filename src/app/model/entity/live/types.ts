/** The types of an entity's live state. */
import type { Schema } from '../../../../common/base/schema.js'
import type { ViewDefinition } from '../views/view.js'

/** A function of the live options, with its types erased. */
export type LiveHandler = (...args: unknown[]) => unknown

/** The internal form of `LiveOptions`. */
export interface LiveDefinition {
  readonly input: Schema | undefined
  readonly initialState: LiveHandler
  /** Keyed by the version of the state that each migration takes as its input. */
  readonly migrations: ReadonlyMap<number, LiveHandler>
  readonly tick: LiveHandler
  readonly views: ReadonlyMap<string, ViewDefinition>
  readonly intervalMs: number
  readonly ticksPerCheckpoint: number
}

/** The stored form of a live state. */
export interface Checkpoint {
  /** The `version` of the entity type that wrote it. */
  readonly schemaVersion: number
  readonly state: object
}

/**
 * The argument and result of the `live.initialState` call that created a live state. After a deploy, the new code is
 * called with the same argument. Fields that only its result has are added to the live state (new-fields.ts).
 */
export interface LiveOrigin {
  /** The durable state when the live state was created, migrated to the version of the checkpoint. */
  readonly durableState: unknown
  /** What the call returned, in the last release that changed the fields. */
  readonly initialState: unknown
  /** What `Math.random()` returned during that call. */
  readonly draws?: readonly number[]
}

/** The rows of a live state. */
export interface StoredLiveState {
  readonly checkpoint?: Checkpoint | undefined
  readonly origin?: LiveOrigin | undefined
}
