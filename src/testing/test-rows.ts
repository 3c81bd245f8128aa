/** Keeps the rows of a `testEntity`, in place of the store. */
import { expectDeclared } from '../app/model/entity/collections/definition.js'
import { deadlineOf, maybeExpireRows, Sweep } from '../app/model/entity/collections/expiry.js'
import { RowLoad } from '../app/model/entity/collections/overlay.js'
import { type Prepared, ReadPlan } from '../app/model/entity/collections/reads.js'
import type { Address } from '../app/model/entity/collections/rows.js'
import type { Collection } from '../app/model/entity/collections/types.js'
import type { EntityMachine, Transition } from '../app/model/entity/machine.js'
import { decode } from '../app/model/entity/values/values.js'

interface HandlerRun {
  readonly name: string
  readonly caller: string | null
  readonly nowMs: number
  parseArguments(): unknown[]
}

export class InMemoryRows {
  /** By `Address.local`, which sorts like the store's keys. */
  readonly #rows = new Map<string, { readonly name: string; readonly value: Uint8Array }>()

  /** Returns the rows that a reader would get, in the order of their keys. */
  list({ definition }: EntityMachine, collection: Collection, nowMs: number): unknown[] {
    expectDeclared(definition, collection)
    return [...this.#rows]
      .filter(([, { name, value }]) => name === collection.name && deadlineOf(value) > nowMs)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, { value }]) => decode(value))
  }

  /** Runs a handler's `reads`, if it has one. `expiry` must be applied before the handler runs. */
  prepare(machine: EntityMachine, run: HandlerRun): { prepared?: Prepared; expiry?: Transition | null } {
    const reads = machine.definition.reads.get(run.name)
    if (reads === undefined) return {}
    const plan = new ReadPlan(reads, run.caller, run.parseArguments)
    plan.update(machine, Math.max(machine.timeMs, run.nowMs), (code) => code())
    const load = new RowLoad()
    this.#fill(load, plan.addresses)
    const prepared = plan.prepare(load)!
    const expiry = 'rows' in prepared ? maybeExpireRows(machine, prepared.rows, run.nowMs) : null
    for (const local of expiry?.rowWrites?.keys() ?? []) load.values.set(local, null)
    return { prepared, expiry }
  }

  sweep(machine: EntityMachine, queue: string, nowMs: number): Transition {
    for (const load = new RowLoad(); ;) {
      const sweep = new Sweep(queue, machine.positions, load)
      if (load.hasAll(sweep.addresses)) return sweep.take(machine, nowMs)
      this.#fill(load, sweep.addresses)
    }
  }

  onTransition({ commit, rowWrites }: Transition): void {
    if (commit.deleted) this.#rows.clear()
    for (const { address, value } of rowWrites?.values() ?? []) {
      if (value === null) this.#rows.delete(address.local)
      else this.#rows.set(address.local, { name: address.name, value })
    }
  }

  #fill(load: RowLoad, addresses: ReadonlyMap<string, Address>): void {
    for (const local of addresses.keys()) load.values.set(local, this.#rows.get(local)?.value ?? null)
  }
}
