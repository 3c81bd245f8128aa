import { LIVE_STATE_BYTES_MAX } from '../../model/entity/live/state.js'
import type { EntityMachine } from '../../model/entity/machine.js'
import { describeUsage, isOverHalf, type Usage } from '../../model/entity/usage.js'
import type { FailureIndex } from './failures.js'
import type { ShardServices } from './services.js'

/** Measuring a large state takes milliseconds, so it cannot follow every command. */
const MEASURE_INTERVAL_MS = 30_000

/** The parts of an entity that have limits of their own. */
const PARTS = ['state', 'indexes', 'live'] as const

/** What is needed of an `Activation`. */
interface SizedEntity {
  readonly machine: EntityMachine | null
  /** `bytes` is the size of the last checkpoint of the live state, or 0 if this host has written none. */
  readonly live: { readonly bytes: number } | null
}

interface Measurement {
  readonly bytes: number
  readonly revision: number
  readonly atMs: number
}

/**
 * Reports the entities of a shard that use more than half of a limit, so that an operator learns of a growing collection
 * before its commands fail (decision 0200). Only entities in memory are checked, because no others can grow.
 */
export class SizeWarnings {
  readonly #shard: ShardServices & { readonly failures: FailureIndex }
  /** The last measurement of each state that may be large. */
  readonly #measurements = new WeakMap<EntityMachine, Measurement>()

  constructor(shard: ShardServices & { readonly failures: FailureIndex }) {
    this.#shard = shard
  }

  /** Call it after a load, and after each step. */
  check({ machine, live }: SizedEntity): void {
    if (!this.#isCheckable(machine)) return
    if (!machine.exists) {
      for (const part of PARTS) this.#report(machine, part, null)
      return
    }
    const { indexes } = machine.definition
    this.#report(machine, 'indexes', indexes.length === 0 ? null : machine.indexEntries.usageOf(indexes))
    this.sweep({ machine, live })
  }

  /** Checks what can change without a step: a measurement of the state may be due, and ticks change the live state. */
  sweep({ machine, live }: SizedEntity): void {
    if (!this.#isCheckable(machine) || !machine.exists) return
    const limit = machine.limits.rowBytesMax
    const mayBeLarge = isOverHalf({ used: machine.stateBytesMax, limit })
    const state: Usage | null = mayBeLarge
      ? { what: 'its state', used: this.#measure(machine), limit, unit: 'bytes' }
      : null
    this.#report(machine, 'state', state)

    if (live === null) this.#report(machine, 'live', null)
    else if (live.bytes > 0)
      this.#report(machine, 'live', {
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

  /** Returns the size of the state, as it was at most `MEASURE_INTERVAL_MS` ago. */
  #measure(machine: EntityMachine): number {
    const { revision } = machine
    const atMs = this.#shard.host.ports.clock.monotonicMs()
    const last = this.#measurements.get(machine)
    if (last !== undefined && (last.revision === revision || atMs - last.atMs < MEASURE_INTERVAL_MS)) return last.bytes
    const bytes = machine.measureStateBytes()
    this.#measurements.set(machine, { bytes, revision, atMs })
    return bytes
  }

  #report({ key }: EntityMachine, part: (typeof PARTS)[number], usage: Usage | null): void {
    const { failures } = this.#shard
    if (usage !== null && isOverHalf(usage)) failures.onNearLimit(key.id, part, describeUsage(usage))
    else failures.onFarFromLimit(key.id, part)
  }
}
