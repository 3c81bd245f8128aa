import { LIVE_STATE_BYTES_MAX } from '../../model/entity/live/state.js'
import type { EntityMachine } from '../../model/entity/machine.js'
import { entityName } from '../../model/entity/rows.js'
import { describeUsage, isOverHalf, type Usage } from '../../model/entity/state/usage.js'
import { invalidValuesIn } from '../../model/entity/values/invalid-values.js'
import type { FailureIndex } from './failures.js'
import type { ShardServices } from './services.js'

/** Measuring a large state takes milliseconds, so it cannot follow every command. */
const MEASURE_INTERVAL_MS = 30_000

/** The parts of an entity that have limits of their own. */
const PARTS = ['state', 'indexes', 'live'] as const
type Part = (typeof PARTS)[number]

const NAN_ADVICE =
  'If it was computed from a missing field, give that a default with ??, and correct the state in a migration. If it is intended, store null to end this warning'

/** What is needed of an `Activation`. */
interface CheckedEntity {
  readonly machine: EntityMachine | null
  /** `bytes` is the size of the last checkpoint that this host has written, or 0. `invalidValue` is undefined before any tick. */
  readonly live: { readonly bytes: number; readonly invalidValue: string | null | undefined } | null
}

interface Measurement<T> {
  readonly value: T
  readonly revision: number
  readonly atMs: number
}

/**
 * Reports the entities of a shard that use more than half of a limit, so that an operator learns of a growing collection
 * before its commands fail. It also reports those that have stored NaN or an invalid date before
 * their app's upgrade from 0.8.0 was finalized. Only entities in memory are checked, because no others can change.
 */
export class StateWarnings {
  readonly #shard: ShardServices & { readonly failures: FailureIndex }
  /** The last measurement of each state that may be large. */
  readonly #sizes = new WeakMap<EntityMachine, Measurement<number>>()
  readonly #invalidValues = new WeakMap<EntityMachine, Measurement<string | null>>()
  /** One mistake affects many entities, so only the first of a shard is logged. */
  #hasLoggedNaN = false

  constructor(shard: ShardServices & { readonly failures: FailureIndex }) {
    this.#shard = shard
  }

  /** Call it after a load, and after each transition. */
  check({ machine, live }: CheckedEntity): void {
    if (!this.#isCheckable(machine)) return
    if (!machine.exists) {
      for (const part of PARTS) {
        this.#reportSize(machine, part, null)
        this.#reportNaN(machine, part, null)
      }
      return
    }
    const { indexes } = machine.definition
    this.#reportSize(machine, 'indexes', indexes.length === 0 ? null : machine.indexEntries.usageOf(indexes))
    this.sweep({ machine, live })
  }

  /** Checks what can change without a transition: a measurement of the state may be due, and ticks change the live state. */
  sweep({ machine, live }: CheckedEntity): void {
    if (!this.#isCheckable(machine) || !machine.exists) return
    this.#checkNaN(machine, live)
    const limit = machine.limits.rowBytesMax
    const mayBeLarge = isOverHalf({ used: machine.stateBytesMax, limit })
    const state: Usage | null = mayBeLarge
      ? {
          what: 'its state',
          used: this.#measure(machine, this.#sizes, () => machine.measureStateBytes()),
          limit,
          unit: 'bytes',
        }
      : null
    this.#reportSize(machine, 'state', state)

    if (live === null) this.#reportSize(machine, 'live', null)
    else if (live.bytes > 0)
      this.#reportSize(machine, 'live', {
        what: 'its live state',
        used: live.bytes,
        limit: LIVE_STATE_BYTES_MAX,
        unit: 'bytes',
      })
  }

  /** Built-in types bound their own states. A stale machine has changes that will never be stored. */
  #isCheckable(machine: EntityMachine | null): machine is EntityMachine {
    if (machine === null) return false
    return machine.definition.isUserCode && !machine.isStale
  }

  #checkNaN(machine: EntityMachine, live: CheckedEntity['live']): void {
    const hasWarning = this.#shard.failures.warningOf(machine.key.id, 'nan', 'state') !== undefined
    if (machine.hasStoredNaN || hasWarning) {
      const find = () => invalidValuesIn(machine.state, 'state').next().value ?? null
      this.#reportNaN(machine, 'state', this.#measure(machine, this.#invalidValues, find))
    }
    const inLiveState = live === null ? null : live.invalidValue
    if (inLiveState !== undefined) this.#reportNaN(machine, 'live', inLiveState)
  }

  /** Returns the result of `measure` for the state, as it was at most `MEASURE_INTERVAL_MS` ago. */
  #measure<T>(machine: EntityMachine, cache: WeakMap<EntityMachine, Measurement<T>>, measure: () => T): T {
    const { revision } = machine
    const atMs = this.#shard.host.ports.clock.monotonicMs()
    const last = cache.get(machine)
    if (last !== undefined && (last.revision === revision || atMs - last.atMs < MEASURE_INTERVAL_MS)) return last.value
    const value = measure()
    cache.set(machine, { value, revision, atMs })
    return value
  }

  #reportSize({ key }: EntityMachine, part: Part, usage: Usage | null): void {
    const text = usage !== null && isOverHalf(usage) ? describeUsage(usage) : null
    this.#shard.failures.setWarning(key.id, 'size', part, text)
  }

  #reportNaN({ key }: EntityMachine, part: Part, problem: string | null): void {
    const text = problem === null ? null : `${problem}. ${NAN_ADVICE}`
    this.#shard.failures.setWarning(key.id, 'nan', part, text)
    if (text === null || this.#hasLoggedNaN) return
    this.#hasLoggedNaN = true
    this.#shard.host.ports.logger.log('warn', `${entityName(key)}: ${text}`)
  }
}
