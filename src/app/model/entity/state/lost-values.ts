/** Refuses the result of migrations that have dropped a value, or put undefined, NaN or an invalid date in its place. */
import { HoldfastError } from '../../../../common/base/errors.js'
import { isRecord } from '../values/equality.js'
import { findNewInvalidValue } from '../values/invalid-values.js'
import { type FieldPath, namesOf, valueAt } from './fields.js'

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
 * A field to which the initial state gives a value may not become undefined, or go missing. What was stored like that
 * before is not the migration's doing, and still loads. `place` is the name of the state in the error.
 *
 * @throws LostValueError
 */
export function expectNoLostValue(migrated: unknown, place: string, { stored, initial }: Comparands): void {
  const gaps = [...gapsOf(migrated, initial, [])]
  const before = gaps.length === 0 ? undefined : stored()
  const lost = gaps.find((gap) => isLost(gap, before))
  const problem =
    lost === undefined
      ? findNewInvalidValue(migrated, place, stored)
      : `${[place, ...lost.path].join('.')} is ${lost.kind}`
  if (problem !== null) throw new LostValueError(problem)
}

/** A field that has a value in the initial state, and none in the migrated one. */
interface Gap {
  readonly path: FieldPath
  readonly kind: 'undefined' | 'missing'
}

function* gapsOf(state: unknown, initial: unknown, parent: FieldPath): Generator<Gap> {
  if (!isRecord(state) || !isRecord(initial)) return
  for (const name of namesOf(initial)) {
    const path = [...parent, name]
    if (!Object.hasOwn(state, name)) yield { path, kind: 'missing' }
    else if (state[name] === undefined) yield { path, kind: 'undefined' }
    else yield* gapsOf(state[name], initial[name], path)
  }
}

/** A field that the stored state lacks too may belong to another variant of a union. */
function isLost({ path, kind }: Gap, stored: unknown): boolean {
  if (valueAt(stored, path) !== undefined) return true
  const parent = valueAt(stored, path.slice(0, -1))
  return kind === 'undefined' && !(isRecord(parent) && Object.hasOwn(parent, path.at(-1)!))
}
