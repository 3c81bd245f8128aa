/**
 * Validates the indexes that an entity type declares. An index sorts entities by the state fields in `on`, and also
 * returns those in `include`. A field is a path such as `seller.country`. The only sample of a state is the result of
 * `initialState`, so paths are checked against that, as far as it shows a shape.
 */
import { expectOptions, invalidArgument } from '../../../../common/base/arguments.js'
import { expectIdentifier, fieldList } from '../../../../common/base/index-keys.js'
import { isRecord } from '../values/equality.js'
import { isCollection } from './paths.js'

export const DECLARED_INDEXES_MAX = 16
/** Requests name an index by its signature, in a text of bounded length. */
const SIGNATURE_LENGTH_MAX = 1_000

/** A validated declaration. It is plain data, so a host can maintain an index that its own code does not declare. */
export interface IndexSpec {
  readonly name: string
  readonly on: readonly string[]
  readonly include: readonly string[]
}

type Declarations = Readonly<Record<string, { readonly on: readonly string[]; readonly include?: readonly string[] }>>
type InitialState = (id: string) => unknown

/** Identifies a declaration. One that differs in any way is another index, with entries of its own. */
export function signatureOf({ name, on, include }: IndexSpec): string {
  return JSON.stringify([name, on, include])
}

/** Returns the fields that a row of the index has besides its id. */
export function fieldsOf({ on, include }: IndexSpec): string[] {
  return [...on, ...include]
}

/** Validates the option `indexes` of an entity type. */
export function indexSpecsOf(declarations: Declarations, initialState: InitialState): IndexSpec[] {
  const count = Object.keys(declarations).length
  if (count > DECLARED_INDEXES_MAX)
    throw invalidArgument('the number of indexes', count, `at most ${DECLARED_INDEXES_MAX}`)
  return Object.entries(declarations).map(([name, declaration]) => {
    expectIdentifier('the name of an index', name)
    expectOptions(declaration, { on: 'an array of strings', include: 'an array of strings or undefined' })
    const on = fieldList(`indexes.${name}.on`, declaration.on)
    const spec = { name, on, include: declaration.include?.toSorted() ?? [] }
    // `fieldList` rejects duplicates. This second call finds those in `include`, and a field that is in both lists.
    const fields = fieldList(`the list of all fields of the index ${name}`, [...on, ...spec.include])
    if (signatureOf(spec).length > SIGNATURE_LENGTH_MAX)
      throw invalidArgument(`indexes.${name}`, fields, 'fewer fields; include the object that contains them')
    if (fields.includes('id'))
      throw invalidArgument(`a field of the index ${name}`, 'id', "another one, because each row has its entity's id")
    const unknown = findUnknownField(spec, initialState)
    if (unknown !== null) throw invalidArgument(`a field of the index ${name}`, unknown.field, unknown.expected)
    return spec
  })
}

/** Returns a field of the index that states of this shape cannot have, or null if there is none. */
export function findUnknownField({ on, include }: IndexSpec, initialState: InitialState) {
  const state = sampleOf(initialState)
  for (const field of [...on, ...include]) {
    const expected = whyUnknown(state, field.split('.'), { mayCross: on.includes(field) })
    if (expected !== null) return { field, expected }
  }
  return null
}

/**
 * Returns null if the path may be valid, and otherwise the "expected …" part of an error. `mayCross` says whether the
 * path may lead into the items of an array, set or map.
 */
function whyUnknown(state: unknown, names: readonly string[], { mayCross }: { mayCross: boolean }): string | null {
  if (names.includes('')) return 'names that are separated by single dots'
  let value = state
  for (const name of names) {
    if (value === null || value === undefined) return null
    if (isCollection(value)) return mayCross ? null : 'a path that crosses no array, set or map; include all of it'
    if (!isRecord(value)) return `a path that ends before ${name}, because only objects have fields`
    const known = Object.keys(value)
    // An empty nested object may be used as a dictionary, whose keys come later.
    if (known.length === 0 && value !== state) return null
    if (!known.includes(name))
      return `one that initialState has (${known.join(', ')}); give an optional field the initial value null or undefined`
    value = value[name]
  }
  return null
}

function sampleOf(initialState: InitialState): unknown {
  try {
    return initialState('0')
  } catch {
    // It may accept only ids of a certain form. Only the compiler then checks the fields.
    return null
  }
}
