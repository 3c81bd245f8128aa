/** Validation with Standard Schema (https://standardschema.dev), which zod, valibot and ArkType implement. */
import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { messageOf } from './outcome.js'
import { expectSynchronous } from './values.js'

const ISSUES_MAX = 10

/** A Standard Schema, such as one from zod or valibot, that produces a `T`. It must validate synchronously. */
export interface Schema<T = unknown> {
  /** The part of the standard that Holdfast uses. */
  readonly '~standard': {
    /** Returns the validated value, or the issues that were found. */
    readonly validate: (value: unknown) => unknown
    readonly types?: { readonly output: T } | undefined
  }
}

interface StandardResult {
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
    super('INVALID_ARGUMENT', messageOf(`${what} is invalid: ${texts.join('; ')}`))
    this.issues = issues
  }
}

/** Checks that an option is a schema, or undefined. */
export function expectSchema(name: string, schema: unknown): void {
  if (schema === undefined || typeof Object(schema)['~standard']?.validate === 'function') return
  throw invalidArgument(name, schema, 'a Standard Schema, such as one from zod or valibot')
}

/**
 * Returns the value as the schema has parsed it, or unchanged if there is no schema.
 *
 * @throws ValidationError naming `what` and the invalid fields.
 */
export function validate(what: string, schema: Schema | undefined, value: unknown): unknown {
  if (schema === undefined) return value
  const result = expectSynchronous(`the schema of ${what}`, schema['~standard'].validate(value)) as StandardResult
  if (result.issues === undefined) return result.value
  const issues = result.issues.slice(0, ISSUES_MAX).map(({ path = [], message }) => {
    const keys = path.map((segment) => (typeof segment === 'object' ? segment.key : segment))
    return { path: keys.map((key) => (typeof key === 'number' ? key : messageOf(key))), message: messageOf(message) }
  })
  throw new ValidationError(what, issues)
}

/** Validates each argument of a command. Arguments beyond the schemas are refused, because nothing has checked them. */
export function validateArguments(command: string, schemas: readonly Schema[] | undefined, args: unknown[]): unknown[] {
  if (schemas === undefined) return args
  if (args.length > schemas.length) {
    const message = `it has ${args.length} arguments; expected at most ${schemas.length}`
    throw new ValidationError(`the call of ${command}`, [{ path: [], message }])
  }
  return schemas.map((schema, at) => validate(`argument ${at + 1} of ${command}`, schema, args[at]))
}
