/**
 * An entity's live state. A tick that emits events also changes the durable state, in a transition.
 *
 * A live state is stored as a `Checkpoint` and a `LiveOrigin`.
 */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { hasRulesOf09 } from '../app-format.js'
import { messageOf } from '../calls/outcome.js'
import { type HandlerContext, runReducer } from '../context.js'
import { freeze } from '../isolation/freeze.js'
import { isObject } from '../isolation/state-proxy.js'
import type { EntityMachine, Transition } from '../machine.js'
import { checkpointRow, type EntityKey, liveOriginRow, type RowWrite } from '../rows.js'
import { applyBackfills } from '../state/fields.js'
import { expectNoLostValue } from '../state/lost-values.js'
import { findNewInvalidValue, invalidValueError, invalidValuesIn } from '../values/invalid-values.js'
import {
  cloneValue,
  encode,
  encodeStrictly,
  encodeWithin,
  expectSynchronous,
  type SizeLimit,
} from '../values/values.js'
import { withDraws } from './draws.js'
import { migrateCheckpoint, migrateOrigin } from './migrations.js'
import { addNewFields } from './new-fields.js'
import type { Checkpoint, LiveOrigin, StoredLiveState } from './types.js'
import { WorkingCopy } from './working-copy.js'

export const LIVE_STATE_BYTES_MAX = 256 * 1024
const LIVE_STATE_LIMIT: SizeLimit = {
  bytesMax: LIVE_STATE_BYTES_MAX,
  tooLarge(size) {
    const advice = `expected at most ${LIVE_STATE_BYTES_MAX}: keep what rarely changes in the durable state`
    return new HoldfastError('TOO_LARGE', `the live state would take ${size}; ${advice}`)
  },
}

/** The state on which ticks begin, and the row of its origin if that is new. */
interface Start {
  readonly state: object
  readonly originRow?: RowWrite
}

/**
 * The live state of one entity. It runs ticks on the `EntityMachine`, and returns the rows of checkpoints. A tick is
 * atomic: one that fails leaves `value` as it was.
 *
 * Only the tick changes a live state, and only live views show it. So no reply or message depends on what a crash may
 * rewind, except through a commit of the tick, which writes a checkpoint in the same batch.
 *
 * A tick works on plain objects, because proxies would slow down every read, and everything else gets a frozen copy. So
 * each tick visits the whole state twice, however little it changes.
 */
export class LiveState {
  /** The frozen state after the last successful tick. Null until there is one, or a checkpoint of this version. */
  value: object | null = null
  /** The encoded size of the last checkpoint. */
  bytes = 0
  /** Describes a NaN or an invalid date that the last tick has left, or is null. It is undefined before the first tick. */
  invalidValue: string | null | undefined
  readonly #key: EntityKey
  readonly #schemaVersion: number
  /** A checkpoint that another version has written, until a tick has converted it. */
  #otherVersionCheckpoint: Checkpoint | undefined
  /** The origin of a restored checkpoint, until a tick has compared it with this code. */
  #uncheckedOrigin: LiveOrigin | undefined
  /** The row of a new origin, which is written with the next checkpoint. */
  #originRow: RowWrite | undefined
  /** The `value` of the last checkpoint. */
  #saved: object | null = null
  /** Null before the first tick, and after a failed one, which may have left it half changed. */
  #working: WorkingCopy | null = null
  /**
   * Identifies the ticks to the check for shared objects (shared-objects.ts). That check fails if an object has changed
   * between two uses by different owners. A tick may put a part of the live state into an event, and a later tick may
   * change it and do so again. So all ticks have one `SharingScope`.
   */
  readonly #scope = Symbol()

  constructor(key: EntityKey, schemaVersion: number, { checkpoint, origin }: StoredLiveState = {}) {
    this.#key = key
    this.#schemaVersion = schemaVersion
    this.#uncheckedOrigin = origin
    if (checkpoint?.schemaVersion === schemaVersion) {
      this.value = freeze(checkpoint.state)
      this.#saved = this.value
    } else this.#otherVersionCheckpoint = checkpoint
  }

  /**
   * Runs one tick. Returns its transition, or null if it has nothing to commit.
   *
   * @throws HoldfastError if the tick fails. The machine may then be stale.
   */
  tick(machine: EntityMachine, inputs: ReadonlyMap<string, unknown>, nowMs: number): Transition | null {
    const { tick } = machine.definition.live!
    let working = this.#working
    let next = this.value
    let originRow = this.#originRow
    const handler = (ctx: HandlerContext) => {
      if (working === null) {
        const start = this.#start(machine, ctx.state)
        working = new WorkingCopy(start.state, this.#scope)
        originRow = start.originRow ?? originRow
      }
      runReducer((state) => tick(Object.assign(ctx, { inputs }), state), working.root, undefined)
      next = this.#capture(machine, working)
    }
    // If the tick throws, this stays null, and the next tick starts again from `value`.
    this.#working = null
    const transition = machine.tick(handler, nowMs, this.#scope)
    this.#working = working
    this.#otherVersionCheckpoint = undefined
    this.#uncheckedOrigin = undefined
    this.#originRow = originRow
    this.value = next
    // Write a checkpoint together with the commit. Otherwise a crash could restore an older live state, whose ticks
    // would emit the same events again.
    if (transition !== null && !transition.commit.deleted) transition.rows.push(...this.checkpoint())
    return transition
  }

  /** Returns the row of a checkpoint, which the caller must write, or no row if the state has not changed. */
  checkpoint(): RowWrite[] {
    if (this.value === this.#saved) return []
    this.#saved = this.value
    const value = encode({ schemaVersion: this.#schemaVersion, state: this.value! } satisfies Checkpoint)
    this.bytes = value.length
    const rows = [checkpointRow(this.#key, value), ...(this.#originRow === undefined ? [] : [this.#originRow])]
    this.#originRow = undefined
    return rows
  }

  #start(machine: EntityMachine, durableState: unknown): Start {
    if (this.value !== null) return this.#resume(machine, this.value)
    const migrated = this.#otherVersionCheckpoint && this.#migrate(machine, this.#otherVersionCheckpoint, durableState)
    if (migrated) return migrated
    const draws: number[] = []
    const state = withDraws(draws, () => this.#initialState(machine, durableState))
    return { state, originRow: encodeOrigin(machine, { durableState: machine.state, initialState: state, draws }) }
  }

  /** Gives a restored checkpoint the fields that the code has gained since it was written. */
  #resume(machine: EntityMachine, value: object): Start {
    if (this.#uncheckedOrigin === undefined) return { state: value }
    const state = cloneValue(value)
    const origin = addFieldsSince(this.#uncheckedOrigin, machine, state)
    return origin === null ? { state } : { state, originRow: encodeOrigin(machine, origin) }
  }

  /** Like `resume`, for a checkpoint of another version. Returns null if a migration has discarded it. */
  #migrate(machine: EntityMachine, checkpoint: Checkpoint, durableState: unknown): Start | null {
    const state = migrateCheckpoint(machine.definition, checkpoint, durableState)
    if (state === null) return null
    if (hasRulesOf09(machine.definition))
      expectNoLostValue(state, 'live', { stored: () => checkpoint.state, initial: sampleOf(machine, machine.state) })
    const origin =
      this.#uncheckedOrigin && migrateOrigin(machine.definition, this.#uncheckedOrigin, checkpoint.schemaVersion)
    // Besides adding new fields, this throws if the fields have changed in a way that needs a migration, and none has
    // done it.
    if (origin !== undefined) addFieldsSince(origin, machine, state)
    const source = origin?.durableState ?? machine.state
    return { state, originRow: encodeOrigin(machine, originOf(machine, source)) }
  }

  #initialState({ definition }: EntityMachine, durableState: unknown): object {
    try {
      const state = expectSynchronous('it', definition.live!.initialState(durableState))
      if (isObject(state)) return state
      throw invalidArgument('its result', state, 'an object or an array, which ticks can change')
    } catch (error) {
      throw new HoldfastError('COMMAND_FAILED', `live.initialState failed: ${messageOf(error)}`, { cause: error })
    }
  }

  /** Checks what a tick has left, so that no later checkpoint can fail, and returns its frozen copy. */
  #capture({ definition }: EntityMachine, working: WorkingCopy): object {
    working.adopt()
    if (working.hasNaN && hasRulesOf09(definition)) {
      const stored = () => this.value ?? this.#otherVersionCheckpoint?.state
      const problem = findNewInvalidValue(working.root, 'live', stored)
      if (problem !== null) throw invalidValueError(problem)
    }
    this.invalidValue = working.hasNaN ? (invalidValuesIn(working.root, 'live').next().value ?? null) : null
    working.hasNaN = false
    const next = freeze(working.root, this.value)
    // Encoding is slow, so it is skipped unless the state has changed and its estimated size is above the limit.
    const mayBeTooLarge = next !== this.value && working.bytesMax > LIVE_STATE_BYTES_MAX
    if (mayBeTooLarge) encodeWithin('the live state', next, LIVE_STATE_LIMIT, encode)
    return next
  }
}

/** An origin that cannot be stored is deleted, and new fields of this live state are then not found. */
function encodeOrigin({ key, limits }: EntityMachine, origin: LiveOrigin): RowWrite {
  try {
    const value = encodeStrictly(origin, limits.rowBytesMax)
    return liveOriginRow(key, value.slice())
  } catch {
    return liveOriginRow(key, null)
  }
}

/**
 * Returns the write that replaces an origin with one from the current durable state. If the checkpoint is from code with
 * other fields, a new origin would not describe it, so the write deletes the origin.
 */
export function renewedOriginRow(machine: EntityMachine, { checkpoint, origin }: StoredLiveState): RowWrite {
  try {
    const isSameVersion = origin !== undefined && checkpoint?.schemaVersion === machine.definition.schemaVersion
    if (isSameVersion && addFieldsSince(origin, machine, checkpoint.state) === null)
      return encodeOrigin(machine, originOf(machine, machine.state))
  } catch {
    // The fields have changed in a way that needs a migration.
  }
  return liveOriginRow(machine.key, null)
}

/** Adds the fields that the code has gained since an origin to `state`. Returns the new origin, or null if the old one holds. */
function addFieldsSince(origin: LiveOrigin, machine: EntityMachine, state: object): LiveOrigin | null {
  const { durableState, initialState, draws } = origin
  applyBackfills(durableState, machine.state, machine.definition.backfills ?? [])
  const repeated = originOf(machine, durableState, draws)
  const results = { before: initialState, after: repeated.initialState, sample: () => sampleOf(machine, durableState) }
  return addNewFields(state, results, { fillsItems: !hasRulesOf09(machine.definition) }) ? repeated : null
}

/** Calls `live.initialState`, whose first random numbers are the `earlierDraws`. */
function originOf(machine: EntityMachine, durableState: unknown, earlierDraws: readonly number[] = []): LiveOrigin {
  const draws = [...earlierDraws]
  return { durableState, initialState: withDraws(draws, () => sampleOf(machine, durableState)), draws }
}

/**
 * Returns what `live.initialState` makes of a durable state. Returns null if it throws. The result is needed only to
 * find new fields, so that error must not stop a live state that exists already.
 */
function sampleOf({ definition }: EntityMachine, durableState: unknown): unknown {
  try {
    return cloneValue(expectSynchronous('it', definition.live!.initialState(cloneValue(durableState))))
  } catch {
    return null
  }
}
