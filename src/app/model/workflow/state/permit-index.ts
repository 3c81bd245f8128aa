/**
 * Finds a run's permits without a scan, by their serial number or by their holder. The index also tracks whose needs
 * may have changed, so that effects/permits.ts looks only at those holders. It is derived from the run's state, and
 * never stored.
 */
import { processWide } from '../../../../common/base/process-wide.js'
import type { Permit, RunState } from './run.js'
import { indexOf } from './step-index.js'

/** Stands for the run itself, whose permits and events are stored without the number of a step. */
export const WHOLE_RUN = undefined

/** What a permit is for: the step with this number, or the run as a whole. */
export type Holder = number | typeof WHOLE_RUN

const indexes = processWide('permitIndexes', new WeakMap<RunState['nodes'], PermitIndex>())

export function permitIndexOf(run: RunState): PermitIndex {
  let index = indexes.get(run.nodes)
  if (index === undefined) {
    index = new PermitIndex(run)
    indexes.set(run.nodes, index)
  }
  return index
}

class PermitIndex {
  readonly #run: RunState
  readonly #bySerial = new Map<number, Permit>()
  readonly #byHolder = new Map<Holder, readonly Permit[]>()
  /** The permits that have a `graceUntil`. */
  readonly #inGrace = new Set<Permit>()
  /** The numbers of the changed steps. The set is shared with the run's `StepIndex`, which adds to it. */
  readonly #changed: Set<number>

  constructor(run: RunState) {
    this.#run = run
    this.#changed = indexOf(run).changedWithLimits
    for (const permit of run.permits ?? []) this.#enter(permit)
  }

  get(serial: number): Permit | undefined {
    return this.#bySerial.get(serial)
  }

  of(holder: Holder): readonly Permit[] {
    return this.#byHolder.get(holder) ?? []
  }

  add(permit: Permit): void {
    this.#run.permits ??= []
    this.#run.permits.push(permit)
    this.#enter(permit)
  }

  remove(permit: Permit): void {
    const { permits = [] } = this.#run
    permits.splice(permits.indexOf(permit), 1)
    this.#bySerial.delete(permit.serial)
    this.#inGrace.delete(permit)
    const others = this.of(permit.node).filter((each) => each !== permit)
    if (others.length === 0) this.#byHolder.delete(permit.node)
    else this.#byHolder.set(permit.node, others)
  }

  startGrace(permit: Permit, until: number): void {
    permit.graceUntil = until
    this.#inGrace.add(permit)
  }

  endGrace(permit: Permit): void {
    if (this.#inGrace.delete(permit)) delete permit.graceUntil
  }

  /** Returns the permit whose grace period ends first. */
  nextGraceToEnd(): Permit | undefined {
    let first: Permit | undefined
    for (const permit of this.#inGrace)
      if (first === undefined || permit.graceUntil! < first.graceUntil!) first = permit
    return first
  }

  /** Returns those who may have something to request or release. The run itself is always among them. */
  changedHolders(): Holder[] {
    return [WHOLE_RUN, ...[...this.#changed].sort((a, b) => a - b)]
  }

  markChanged(holder: Holder): void {
    if (holder !== WHOLE_RUN) this.#changed.add(holder)
  }

  clearChanges(): void {
    this.#changed.clear()
  }

  #enter(permit: Permit): void {
    this.#bySerial.set(permit.serial, permit)
    if (permit.graceUntil !== undefined) this.#inGrace.add(permit)
    this.#byHolder.set(permit.node, [...this.of(permit.node), permit])
    this.markChanged(permit.node)
  }
}
