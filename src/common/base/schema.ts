/** Validation with Standard Schema (https://standardschema.dev), which zod, valibot and ArkType implement. */

import { formatArgument, invalidArgument } from './arguments.js'
import { brandClass } from './brand.js'
import { HoldfastError } from './errors.js'

const ISSUES_MAX = 10
const MESSAGE_LENGTH_MAX = 1_000

/** A Standard Schema, such as one from zod or valibot, that produces a `T`. It must validate synchronously. */
export interface Schema<T = unknown> {
  /** The part of the standard that Holdfast uses. */
  readonly '~standard': {
    /** Returns the validated value, or the issues that were found. */
    readonly validate: (value: unknown) => unknown
    readonly types?: { readonly input: unknown; readonly output: T } | undefined
  }
}

/**
 * A Standard Schema that accepts a `T`.
 * @inline
 */
export interface Accepting<T> {
  /** The part of the standard that carries the type. */
  readonly '~standard': { readonly types?: { readonly input: T } | undefined }
}

export interface StandardResult {
  readonly value?: unknown
  readonly issues?: readonly { message: string; path?: readonly (PropertyKey | { key: unknown })[] }[]
}

interface Issue {
  readonly path: readonly (string | number)[]
  readonly message: string
}

/** A value does not match its schema. The caller is at fault, so a command that throws this has not crashed. */
export class ValidationError extends HoldfastError {
  readonly issues: readonly Issue[]

  constructor(what: string, issues: readonly Issue[]) {
    const texts = issues.map(({ path, message }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`))
    super('INVALID_ARGUMENT', shorten(`${what} is invalid: ${texts.join('; ')}`))
    this.issues = issues
  }
}
brandClass(ValidationError, 'ValidationError')

/** Checks that an option is a schema, or undefined. */
export function expectSchema(name: string, schema: unknown): void {
  if (schema === undefined || typeof Object(schema)['~standard']?.validate === 'function') return
  throw invalidArgument(name, schema, 'a Standard Schema, such as one from zod or valibot')
}

/**
 * Calls a schema. The result is a promise only if the schema is asynchronous.
 *
 * @throws What a check or transform of the schema has thrown.
 */
export function runSchema(schema: Schema, value: unknown): unknown {
  const result = schema['~standard'].validate(value)
  const { safeParse } = schema as { safeParse?: (value: unknown) => unknown }
  if (typeof (result as Partial<PromiseLike<unknown>>).then !== 'function' || safeParse === undefined) return result
  // Zod answers with a rejected promise if a check throws. Its own method throws that error.
  void (result as PromiseLike<unknown>).then(undefined, () => {})
  try {
    safeParse.call(schema, value)
  } catch (error) {
    if (Object(error).constructor.name !== '$ZodAsyncError') throw error
  }
  return result
}

/**
 * Returns the value that a schema has parsed.
 *
 * @throws ValidationError naming `what` and the invalid fields.
 */
export function parsedValue(what: string, result: StandardResult): unknown {
  if (result.issues === undefined) return result.value
  const issues = result.issues.slice(0, ISSUES_MAX).map(({ path = [], message }) => {
    const keys = path.map((segment) => (typeof segment === 'object' ? segment.key : segment))
    return { path: keys.map((key) => (typeof key === 'number' ? key : shorten(key))), message: shorten(message) }
  })
  throw new ValidationError(what, issues)
}

/** Messages can quote the input, so they are cut to a size that can be stored. */
function shorten(text: unknown): string {
  return (typeof text === 'object' ? formatArgument(text) : String(text)).slice(0, MESSAGE_LENGTH_MAX).toWellFormed()
}
