/**
 * Records what a `catch` block may ask of an error, apart from its name, message and causes: its classes, its fields
 * and its *markers*. A marker is a property `[Symbol.for(name)]: true`, by which some libraries recognize their own
 * errors.
 */

import { propertyOf } from '../../entity/calls/error-tree.js'
import { maskSecrets, withoutSecrets } from '../../entity/calls/masking.js'
import { decode, encodeStrictly } from '../../entity/values/values.js'
import type { TaskFailure } from '../api/types.js'
import { classNamesOf, impliedClassNames } from './error-classes.js'

/** The fields of an error, its causes and its `errors` (as in an `AggregateError`) share this much. */
const FIELDS_BYTES_MAX = 4 * 1024
/** The names of their classes, markers and omitted fields share this many characters. */
const NAMES_LENGTH_MAX = 2 * 1024
const FIELDS_MAX = 64
/** The property in which a rebuilt error lists its omitted fields, so that they stay known if it is stored again. */
export const OMITTED_FIELDS = Symbol.for('holdfast.omittedFields')

type ErrorDetails = Pick<TaskFailure, 'classes' | 'markers' | 'fields' | 'omittedFields' | 'value'>

/** Records the errors of one failure, within a common size limit. */
export class ErrorDetailsRecorder {
  #fieldBytesLeft = FIELDS_BYTES_MAX
  #namesLengthLeft = NAMES_LENGTH_MAX

  /**
   * Returns the details of a thrown value. `recorded` has the properties that are already stored, such as its name and
   * code. This never throws.
   */
  detailsOf(thrown: unknown, recorded: TaskFailure): ErrorDetails {
    try {
      const isError = typeof propertyOf(thrown, 'stack') === 'string'
      // A thrown value that is not an error, such as a string or a plain object, is stored whole if it fits.
      const copy = isError ? null : this.#copyIfFits(thrown)
      if (copy !== null) return copy
      return typeof thrown === 'object' && thrown !== null ? this.#detailsOfObject(thrown, recorded) : {}
    } catch {
      // The value is a proxy that throws.
      return {}
    }
  }

  #detailsOfObject(error: object, recorded: TaskFailure): ErrorDetails {
    const classes = this.#namesThatFit(classNamesOf(error))
    const markers = this.#namesThatFit(markersOf(error))
    const fields: [string, unknown][] = []
    const omitted: string[] = [...(Reflect.get(error, OMITTED_FIELDS) ?? [])]
    for (const name of Object.keys(error).slice(0, FIELDS_MAX)) {
      const value = propertyOf(error, name)
      if (value === undefined || isRecordedElsewhere(name, value, recorded)) continue
      const copy = this.#copyIfFits({ [name]: value })
      if (copy === null) omitted.push(name)
      else fields.push(...Object.entries(copy.value))
    }
    return {
      ...(classes.join() !== impliedClassNames(recorded.name).join() && { classes }),
      ...(markers.length > 0 && { markers }),
      ...(fields.length > 0 && { fields: Object.fromEntries(fields) }),
      ...(omitted.length > 0 && { omittedFields: this.#namesThatFit(omitted) }),
    }
  }

  /** Returns null if the value cannot be stored, or is too large. */
  #copyIfFits<T>(value: T): { value: T } | null {
    try {
      const bytes = encodeStrictly(value, this.#fieldBytesLeft)
      const copy = withoutSecrets(decode(bytes)) as T
      this.#fieldBytesLeft -= bytes.length
      return { value: copy }
    } catch {
      return null
    }
  }

  #namesThatFit(names: readonly string[]): string[] {
    const kept: string[] = []
    for (const name of names) {
      if (name.length >= this.#namesLengthLeft) continue
      this.#namesLengthLeft -= name.length + 1
      kept.push(maskSecrets(name).toWellFormed())
    }
    return kept
  }
}

function isRecordedElsewhere(name: string, value: unknown, { code, status }: TaskFailure): boolean {
  if (name === 'code') return code !== undefined
  if (name === 'status') return value === status
  if (name === 'errors') return Array.isArray(value)
  return ['name', 'message', 'stack', 'cause'].includes(name)
}

function markersOf(error: object): string[] {
  const symbols = Object.getOwnPropertySymbols(error).filter((symbol) => Reflect.get(error, symbol) === true)
  return symbols.flatMap((symbol) => Symbol.keyFor(symbol) ?? [])
}
