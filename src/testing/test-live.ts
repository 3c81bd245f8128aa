import type { EntityDefinition } from '../app/model/entity/definition.js'
import { appLimits } from '../app/model/entity/limits.js'
import { encodeInput, Inputs, parseInput } from '../app/model/entity/live/inputs.js'
import { LiveState } from '../app/model/entity/live/state.js'
import { evaluateLiveView } from '../app/model/entity/live/view.js'
import type { EntityMachine, Transition } from '../app/model/entity/machine.js'
import type { EntityKey } from '../app/model/entity/rows.js'
import type { Arguments, LiveTypes, Result } from '../app/model/entity/types.js'
import { cloneValue, encodeChecked } from '../app/model/entity/values/values.js'
import { expectArgument, expectNoExtraArguments, ONE_VALUE } from '../common/base/arguments.js'

/**
 * The live state of a `TestEntity`.
 *
 * @experimental
 * @example
 * ```ts
 * room.connect('ann')
 * room.live.setInput('ann', { dx: 1 })
 * room.live.tick(3)
 * ```
 */
export interface TestLive<L extends LiveTypes> {
  /**
   * A copy of the live state.
   * @throws Error before the first tick.
   */
  readonly state: L['state']
  /**
   * Sets the input of a present caller, until it sets another or disconnects.
   * @throws HoldfastError `INVALID_ARGUMENT` if the schema refuses the input, or `TOO_LARGE`.
   */
  setInput(caller: string, input: L['input']): void
  /**
   * Advances the entity's clock by `count` intervals, by default one.
   * @throws Error if a tick fails, or if nobody is present.
   */
  tick(count?: number): void
  /**
   * Evaluates a live view for an anonymous caller.
   * @throws Error if the view fails, or before the first tick.
   */
  query<Name extends keyof L['views'] & string>(
    view: Name,
    ...args: Arguments<L['views'][Name]>
  ): Result<L['views'][Name]>
  /** Returns `query` as called by `caller`. */
  as(caller: string): Pick<TestLive<L>, 'query'>
}

interface InMemoryLiveDeps {
  readonly present: ReadonlySet<string>
  advance(ms: number): void
}

export class InMemoryLive {
  readonly #definition: EntityDefinition
  readonly #key: EntityKey
  readonly #entity: InMemoryLiveDeps
  readonly #encodedInputs = new Map<string, Uint8Array>()
  readonly #inputs: Inputs
  #state: LiveState

  constructor(definition: EntityDefinition, key: EntityKey, entity: InMemoryLiveDeps) {
    this.#definition = definition
    this.#key = key
    this.#entity = entity
    this.#inputs = new Inputs((bytes) => parseInput(definition, bytes))
    this.#state = new LiveState(key, definition.schemaVersion)
  }

  get state(): unknown {
    return cloneValue(this.#value())
  }

  setInput(caller: string, input: unknown, ...extra: unknown[]): void {
    expectNoExtraArguments('setInput', extra, ONE_VALUE)
    if (!this.#entity.present.has(caller)) throw new Error(`${caller} is not present; create the entity, and connect`)
    this.#encodedInputs.set(caller, encodeInput(this.#definition, input))
  }

  tick(count = 1): void {
    expectArgument('count', count, 'a positive integer')
    if (this.#entity.present.size === 0)
      throw new Error('ticks run only while someone is present; create the entity, and connect a caller')
    this.#entity.advance(count * this.#definition.live!.intervalMs)
  }

  query(view: string, ...values: unknown[]): unknown {
    return this.#query(null, view, values)
  }

  as(caller: string): object {
    return { query: (view: string, ...values: unknown[]) => this.#query(caller, view, values) }
  }

  #query(caller: string | null, view: string, values: unknown[]): unknown {
    const args = encodeChecked('the arguments', values, appLimits)
    const target = { definition: this.#definition, key: this.#key, view, caller, args }
    return cloneValue(evaluateLiveView(target, this.#value()))
  }

  runTick(machine: EntityMachine, nowMs: number): Transition | null {
    return this.#state.tick(machine, this.#inputs.update(this.#encodedInputs, machine.pending.present), nowMs)
  }

  removeInput(caller: string): void {
    this.#encodedInputs.delete(caller)
  }

  onDeleted(): void {
    this.#state = new LiveState(this.#key, this.#definition.schemaVersion)
  }

  #value(): object {
    if (this.#state.value === null) throw new Error('there is no live state before the first tick')
    return this.#state.value
  }
}
