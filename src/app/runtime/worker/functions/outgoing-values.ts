import {
  COLLECTED_BYTES_MAX,
  INLINE_INPUT_BYTES_MAX,
  STORED_BYTES_MIN,
  scopeOfNextRound,
  type ValueKey,
} from '../../../model/workflow/rows/large-values.js'
import type { SizedValue } from '../../../model/workflow/state/node.js'
import { toRunValue } from '../../storage/values/run-values.js'
import type { PendingValue } from '../../storage/values/storage.js'

/** The arguments of all steps in a run's state share this much. Further ones are stored apart. */
const HELD_BYTES_TARGET = 128 * 1024

/** Replaces the large values that a workflow function passes to its steps, or ends with, with references. */
export class OutgoingValues {
  /** The values that must be stored before the current turn is reported. */
  pending: PendingValue[] = []
  readonly #scope: ValueKey
  /** The size of the arguments that leave the run's state with each open step. */
  readonly #bytesByStep = new Map<string, number>()
  #heldBytes = 0

  constructor(scope: ValueKey) {
    this.#scope = scope
  }

  beginTurn(): void {
    this.pending = []
  }

  /** `compensated` names the step that this one undoes. Both then stay in the state until the round ends. */
  addArguments(step: string, values: readonly unknown[], compensated: string | undefined): unknown[] {
    const bytesBefore = this.#heldBytes
    const held = values.map((value) => {
      const inlineBytesMax = Math.max(STORED_BYTES_MIN, HELD_BYTES_TARGET - this.#heldBytes)
      const sized = this.#add('an argument', value, this.#scope, inlineBytesMax)
      this.#heldBytes += sized.bytes
      return sized.value
    })
    if (compensated !== undefined) this.#bytesByStep.delete(compensated)
    else if (values.length > 0) this.#bytesByStep.set(step, this.#heldBytes - bytesBefore)
    return held
  }

  closeStep(step: string): void {
    this.#heldBytes -= this.#bytesByStep.get(step) ?? 0
    this.#bytesByStep.delete(step)
  }

  /** The input of the next round belongs to that round, because the values of this one will be deleted. */
  addEnding(type: 'returned' | 'continued', what: string, value: unknown): SizedValue {
    const scope = type === 'continued' && this.#scope.length > 0 ? scopeOfNextRound(this.#scope) : this.#scope
    return this.#add(what, value, scope, INLINE_INPUT_BYTES_MAX)
  }

  /** The limit is that of a map's results, which a function must be able to pass on. */
  #add(what: string, value: unknown, scope: ValueKey, inlineBytesMax: number): SizedValue {
    const { pending, ...sized } = toRunValue(what, value, () => scope, {
      inlineBytesMax,
      bytesMax: COLLECTED_BYTES_MAX,
    })
    // A value that goes to many steps is held once.
    const hash = pending?.reference.$largeValue.key.at(-1)
    const isSame = ({ reference: { $largeValue } }: PendingValue) =>
      $largeValue.key.at(-1) === hash && $largeValue.key.at(-2) === scope.at(-1)
    if (pending !== undefined && !this.pending.some(isSame)) this.pending.push(pending)
    return sized
  }
}
