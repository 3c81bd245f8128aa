/**
 * Computes the index entries of one entity's state. An entity has one entry in an index for each distinct combination
 * of the fields in `on`, so it has several if a field is in an array. Each entry also carries the fields in `include`.
 *
 * A state *fits* an index if its values can be keys and are within the limits below.
 */
import { HoldfastError } from '../../../../common/base/errors.js'
import { hasMissingValue, keyValues } from '../../../../common/base/index-keys.js'
import { encodeTuple } from '../../../../common/base/tuple.js'
import { DeltaTag } from '../delta/format.js'
import { highestUsage, type Usage } from '../state/usage.js'
import { decode, encode } from '../values/values.js'
import type { IndexSpec } from './definition.js'
import { isCollection, valueAt, valuesAt } from './paths.js'

/**
 * These two limit all indexes of an entity together. Even if one command replaces every entry, the writes then fit into
 * one batch.
 */
const ENTRIES_MAX = 400
const ENTRIES_BYTES_MAX = 256 * 1024
const KEY_BYTES_MAX = 1024
const INCLUDED_BYTES_MAX = 16 * 1024

/** The entries of one entity in one index. It is stored in this form, and shares no object with the state. */
export interface Entries {
  /** The values of the `on` fields for each entry, in key order. */
  readonly values: readonly (readonly unknown[])[]
  readonly included: Readonly<Record<string, unknown>>
  /** An estimate of the size of all entries. */
  readonly bytes: number
}

export const NO_ENTRIES: Entries = { values: [], included: {}, bytes: 0 }

/** The error says why the state does not fit the index. */
export type EntriesOrError = Entries | HoldfastError

/** Entries with the sizes that are limited for each single entry. */
interface ComputedEntries {
  readonly entries: EntriesOrError
  readonly longestKeyBytes: number
  readonly includedBytes: number
}

/** Remembers a state's entries in each index until a reducer changes a top-level field that the index uses. */
export class EntryCache {
  readonly #state: { readonly value: unknown }
  readonly #known = new Map<IndexSpec, ComputedEntries>()
  /** The indexes that the stored state did not fit, and for which `expectFit` therefore does not throw. */
  #unfit: readonly IndexSpec[] = []

  constructor(state: { readonly value: unknown }) {
    this.#state = state
  }

  /** Takes the delta of a reducer. Unless that only edits some top-level fields, all entries are forgotten. */
  onChanged(encodedDelta: Uint8Array): void {
    const delta = decode<unknown>(encodedDelta)
    const isEdit = Array.isArray(delta) && delta[0] === DeltaTag.edit && !isCollection(this.#state.value)
    if (!isEdit) return this.#known.clear()
    // The tag is followed by pairs of a key and its delta, so the keys are at the odd positions.
    const names = delta.filter((_, at) => at % 2 === 1).map(String)
    const isChanged = (field: string) => names.includes(field.split('.', 1)[0]!)
    for (const spec of this.#known.keys())
      if (spec.on.some(isChanged) || spec.include.some(isChanged)) this.#known.delete(spec)
  }

  /** Returns the entries in each index. If they exceed an entity's limits together, the later indexes get the error. */
  entriesOf(specs: readonly IndexSpec[]): EntriesOrError[] {
    const accepted: Entries[] = []
    return specs.map((spec) => {
      const { entries } = this.#computed(spec)
      if (entries instanceof HoldfastError) return entries
      const excess = excessOf([...accepted, entries])
      if (excess !== null) return doesNotFit(spec, excess)
      accepted.push(entries)
      return entries
    })
  }

  /** Returns the limit to which the entries in these indexes come closest. */
  usageOf(specs: readonly IndexSpec[]): Usage {
    const usages: Usage[] = []
    let count = 0
    let bytes = 0
    for (const spec of specs) {
      const { entries, longestKeyBytes, includedBytes } = this.#computed(spec)
      if (entries instanceof HoldfastError) continue
      count += entries.values.length
      bytes += entries.bytes
      usages.push(
        { what: `a key in the index ${spec.name}`, used: longestKeyBytes, limit: KEY_BYTES_MAX, unit: 'bytes' },
        { what: `what the index ${spec.name} includes`, used: includedBytes, limit: INCLUDED_BYTES_MAX, unit: 'bytes' },
      )
    }
    usages.push(
      { what: 'the number of its index entries', used: count, limit: ENTRIES_MAX, unit: 'entries' },
      { what: 'the size of its index entries', used: bytes, limit: ENTRIES_BYTES_MAX, unit: 'bytes' },
    )
    return highestUsage(usages)
  }

  /**
   * Notes which indexes the state does not fit. A stored state may be older than an index, and its commands must still
   * work, because only they can correct it.
   */
  tolerateUnfit(specs: readonly IndexSpec[]): void {
    const results = this.entriesOf(specs)
    this.#unfit = specs.filter((_, at) => results[at] instanceof HoldfastError)
  }

  /** The strict check: throws unless the state fits all the indexes together, whatever `tolerateUnfit` has noted. */
  expectAllFit(specs: readonly IndexSpec[]): void {
    for (const result of this.entriesOf(specs)) if (result instanceof HoldfastError) throw result
  }

  /**
   * The lenient check: throws only if the state has stopped fitting an index. It ignores those that `tolerateUnfit` has
   * noted.
   */
  expectFit(specs: readonly IndexSpec[]): void {
    for (const [at, result] of this.entriesOf(specs).entries())
      if (result instanceof HoldfastError && !this.#unfit.includes(specs[at]!)) throw result
    // Once the state fits an index, it must keep fitting it.
    if (this.#unfit.length > 0) this.tolerateUnfit(specs)
  }

  #computed(spec: IndexSpec): ComputedEntries {
    return this.#known.getOrInsertComputed(spec, () => computeEntries(spec, this.#state.value))
  }
}

function computeEntries(spec: IndexSpec, state: unknown): ComputedEntries {
  try {
    const byKey = distinctValues(spec, state)
    if (byKey.size === 0) return { entries: NO_ENTRIES, longestKeyBytes: 0, includedBytes: 0 }
    const included = encodeIncluded(spec, state)
    const keys = [...byKey.keys()].sort()
    const bytes = keys.reduce((sum, key) => sum + key.length + included.length, 0)
    return {
      entries: { values: decode(encode(keys.map((key) => byKey.get(key)))), included: decode(included), bytes },
      longestKeyBytes: keys.reduce((longest, key) => Math.max(longest, key.length), 0),
      includedBytes: included.length,
    }
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    return { entries: doesNotFit(spec, error), longestKeyBytes: 0, includedBytes: 0 }
  }
}

/** Returns the values of each entry, by their encoding as a key. */
function distinctValues({ on }: IndexSpec, state: unknown): Map<string, unknown[]> {
  const byKey = new Map<string, unknown[]>()
  for (const values of valuesAt(state, on)) {
    if (hasMissingValue(values)) continue
    // Nest the values as the stored key does, so that the limit on nesting applies here too. The slice drops the two
    // bytes that open and close the nested tuple.
    const key = encodeTuple([keyValues(on, values)]).slice(1, -1)
    if (key.length > KEY_BYTES_MAX) {
      // Clients see this message, so it quotes nothing of the state.
      const problem = `the values of ${on.join(', ')} take ${key.length} bytes`
      throw new HoldfastError('TOO_LARGE', `${problem}; expected at most ${KEY_BYTES_MAX}: index a prefix or a hash`)
    }
    byKey.set(key, values)
  }
  return byKey
}

function encodeIncluded({ include }: IndexSpec, state: unknown): Uint8Array {
  const fields = include.map((field) => [field, valueAt(state, field)])
  const bytes = encode(Object.fromEntries(fields.filter(([, value]) => value !== undefined)))
  if (bytes.length <= INCLUDED_BYTES_MAX) return bytes
  const problem = `the included fields ${include.join(', ')} take ${bytes.length} bytes`
  throw new HoldfastError(
    'TOO_LARGE',
    `${problem}; expected at most ${INCLUDED_BYTES_MAX}: read large ones with a view`,
  )
}

/** Returns an error if these entries are more than one entity may have. */
export function excessOf(all: readonly Entries[]): HoldfastError | null {
  const count = all.reduce((sum, { values }) => sum + values.length, 0)
  const bytes = all.reduce((sum, entries) => sum + entries.bytes, 0)
  if (count <= ENTRIES_MAX && bytes <= ENTRIES_BYTES_MAX) return null
  const problem = `the entity would have ${count} entries of ${bytes} bytes in its indexes`
  const advice = 'index or include less, or make each item an entity of its own'
  const expected = `at most ${ENTRIES_MAX} entries and ${ENTRIES_BYTES_MAX} bytes`
  return new HoldfastError('TOO_LARGE', `${problem}; expected ${expected}: ${advice}`)
}

function doesNotFit({ name }: IndexSpec, { code, message }: HoldfastError): HoldfastError {
  return new HoldfastError(code, `the state does not fit the index ${name}: ${message}`)
}
