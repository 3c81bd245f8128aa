import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type HandlerContext, runReducer } from '../context.js'
import { isObject, stateError } from '../isolation/state-proxy.js'
import type { EntityMachine, Step } from '../machine.js'
import { messageOf } from '../outcome.js'
import { checkpointRow, type EntityKey, type RowWrite } from '../rows.js'
import { cloneValue, encode, expectSynchronous } from '../values.js'
import { freeze } from './freeze.js'
import type { Checkpoint } from './types.js'
import { WorkingCopy } from './working-copy.js'

const STATE_BYTES_MAX = 256 * 1024

/**
 * The live state of one entity. It runs ticks on the `EntityMachine`, and returns the rows of checkpoints. A tick is
 * atomic: one that fails leaves `value` as it was (decision 0097).
 */
export class LiveState {
  /** The frozen state after the last successful tick. Null until there is one, or a checkpoint of this version. */
  value: object | null = null
  /** The encoded size of the last checkpoint. */
  bytes = 0
  readonly #key: EntityKey
  readonly #schemaVersion: number
  /** A checkpoint that another version has written, until a tick has converted it. */
  #foreign: Checkpoint | undefined
  /** The `value` of the last checkpoint. */
  #saved: object | null = null
  /** Null before the first tick, and after a failed one, which may have left it half changed. */
  #working: WorkingCopy | null = null
  /** All ticks count as one user of an object, because they may change a part of the state between two events. */
  readonly #owner = Symbol()

  constructor(key: EntityKey, schemaVersion: number, checkpoint?: Checkpoint) {
    this.#key = key
    this.#schemaVersion = schemaVersion
    if (checkpoint?.schemaVersion === schemaVersion) {
      this.value = freeze(checkpoint.state)
      this.#saved = this.value
    } else this.#foreign = checkpoint
  }

  /**
   * Runs one tick. Returns its step, or null if it has nothing to commit.
   *
   * @throws HoldfastError if the tick fails. The machine may then be stale.
   */
  tick(machine: EntityMachine, inputs: ReadonlyMap<string, unknown>, nowMs: number): Step | null {
    const { tick } = machine.definition.live!
    let working = this.#working
    let next = this.value
    const handler = (ctx: HandlerContext) => {
      working ??= new WorkingCopy(this.value ?? this.#initialState(machine, ctx.state), this.#owner)
      runReducer((state) => tick(Object.assign(ctx, { inputs }), state), working.root, undefined)
      next = this.#capture(working)
    }
    this.#working = null
    const step = machine.tick(handler, nowMs, this.#owner)
    this.#working = working
    this.#foreign = undefined
    this.value = next
    // If the checkpoint came later, a crash in between would repeat whatever has caused this commit.
    if (step !== null && !step.commit.deleted) step.rows.push(...this.checkpoint())
    return step
  }

  /** Returns the row of a checkpoint, which the caller must write, or no row if the state has not changed. */
  checkpoint(): RowWrite[] {
    if (this.value === this.#saved) return []
    this.#saved = this.value
    const value = encode({ schemaVersion: this.#schemaVersion, state: this.value! } satisfies Checkpoint)
    this.bytes = value.length
    return [checkpointRow(this.#key, value)]
  }

  #initialState({ definition }: EntityMachine, durableState: unknown): object {
    const { schemaVersion = 0, state: old } = this.#foreign ?? {}
    if (schemaVersion > this.#schemaVersion)
      throw stateError(`its live state was stored by version ${schemaVersion}; run that version or a later one`)
    try {
      const state = expectSynchronous('it', definition.live!.initialState(durableState, cloneValue(old)))
      if (isObject(state)) return state
      throw invalidArgument('its result', state, 'an object or an array, which ticks can change')
    } catch (error) {
      throw new HoldfastError('COMMAND_FAILED', `live.initialState failed: ${messageOf(error)}`, { cause: error })
    }
  }

  /** Checks what a tick has left, so that no later checkpoint can fail, and returns its frozen copy. */
  #capture(working: WorkingCopy): object {
    working.adopt()
    const next = freeze(working.root, this.value)
    const bytes = next !== this.value && working.bytesMax > STATE_BYTES_MAX ? encode(next).length : 0
    if (bytes <= STATE_BYTES_MAX) return next
    const advice = `expected at most ${STATE_BYTES_MAX}: keep what rarely changes in the durable state`
    throw new HoldfastError('TOO_LARGE', `the live state would take ${bytes} bytes; ${advice}`)
  }
}
