/** Refuses the result of migrations that have put undefined, NaN or an invalid date in the place of a value. */
import { HoldfastError } from '../../../../common/base/errors.js'
import { isRecord } from '../values/equality.js'
import { findNewInvalidValue } from '../values/invalid-values.js'

export class LostValueError extends HoldfastError {
  /** `problem` is a text such as `state.email is undefined`. */
  constructor(problem: string) {
    const advice = 'check the names of the old fields, and give it a value or null'
    super('FAILED_PRECONDITION', `after its migration, ${problem}; ${advice}`)
  }
}

/** The states with which a migrated one is compared. `stored` is called only if that looks wrong, which is rare. */
interface Comparands {
  readonly stored: () => unknown
  readonly initial: unknown
}

/**
 * A field may not become undefined if the initial state gives it a value. What was stored like that before is not the
 * migration's doing, and still loads. `place` is the name of the state in the error.
 *
 * @throws LostValueError
 */
export function expectNoLostValue(migrated: unknown, place: string, { stored, initial }: Comparands): void {
  const unset = new Set(undefinedFieldsOf(migrated, initial, place))
  const [lost] = unset.size === 0 ? [] : unset.difference(new Set(undefinedFieldsOf(stored(), initial, place)))
  const problem = lost === undefined ? findNewInvalidValue(migrated, place, stored) : `${lost} is undefined`
  if (problem !== null) throw new LostValueError(problem)
}

/** Names the fields that have a value in `initial`, and are set to undefined in `state`. */
function* undefinedFieldsOf(state: unknown, initial: unknown, place: string): Generator<string> {
  if (!isRecord(state) || !isRecord(initial)) return
  for (const [name, value] of Object.entries(initial)) {
    if (value === undefined || !Object.hasOwn(state, name)) continue
    if (state[name] === undefined) yield `${place}.${name}`
    else yield* undefinedFieldsOf(state[name], value, `${place}.${name}`)
  }
}
