import { parsedValue, type Schema, type StandardResult, ValidationError } from '../../../common/base/schema.js'
import { protectBuiltIns } from './isolation/built-ins.js'
import { expectSynchronous } from './values.js'

/**
 * Returns the value as the schema has parsed it, or unchanged if there is no schema.
 *
 * @throws ValidationError naming `what` and the invalid fields.
 */
export function validate(what: string, schema: Schema | undefined, value: unknown): unknown {
  if (schema === undefined) return value
  const result = protectBuiltIns(() => schema['~standard'].validate(value))
  return parsedValue(what, expectSynchronous(`the schema of ${what}`, result) as StandardResult)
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
