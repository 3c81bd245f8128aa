/** Validates an entity's arguments and other values with the user's schemas, from any Standard Schema library. */

import { invalidArgument } from '../../../../common/base/arguments.js'
import {
  expectSchema,
  parsedValue,
  runSchema,
  type Schema,
  type StandardResult,
  ValidationError,
} from '../../../../common/base/schema.js'
import { protectPrototypes } from '../isolation/built-ins.js'
import { fitsChecked, SchemaMismatchError, summarizeParse } from './checked-hash.js'
import { decodeArguments, expectSynchronous } from './values.js'

export interface EncodedArguments {
  /** The arguments, as an encoded array. */
  readonly args: Uint8Array
  /** What the gateway has admitted, for `fitsChecked`, if its schema has hidden a part of the arguments from the rules. */
  readonly checkedArgs?: string | undefined
}

/**
 * Returns the value as the schema has parsed it, or unchanged if there is no schema.
 *
 * @throws ValidationError naming `what` and the invalid fields.
 */
export function validate(what: string, schema: Schema | undefined, value: unknown): unknown {
  if (schema === undefined) return value
  return parsedValue(what, validationResultOf(what, schema, value))
}

/** Like `validate`, but returns the issues instead of throwing. */
export function validationResultOf(what: string, schema: Schema, value: unknown): StandardResult {
  const result = protectPrototypes(() => runSchema(schema, value))
  return expectSynchronous(`the schema of ${what}`, result) as StandardResult
}

/** Validates each argument of a command or view. Arguments beyond the schemas are refused, because nothing has checked them. */
export function validateArguments(name: string, schemas: readonly Schema[] | undefined, args: unknown[]): unknown[] {
  if (schemas === undefined) return args
  if (args.length > schemas.length) {
    const message = `it has ${args.length} arguments; expected at most ${schemas.length}`
    throw new ValidationError(`the call of ${name}`, [{ path: [], message }])
  }
  return schemas.map((schema, at) => validate(`argument ${at + 1} of ${name}`, schema, args[at]))
}

/** Like `validateArguments`, but refuses to make other values of them than the gateway has admitted (decision 0178). */
export function parseArguments(
  name: string,
  schemas: readonly Schema[] | undefined,
  { args, checkedArgs }: EncodedArguments,
  sent: unknown[] = decodeArguments(args),
): unknown[] {
  const values = validateArguments(name, schemas, sent)
  if (checkedArgs === undefined) return values
  // A schema may have changed `sent` in place.
  if (fitsChecked(checkedArgs, summarizeParse(decodeArguments(args), values.slice(0, sent.length)))) return values
  throw new SchemaMismatchError(`the arguments of ${name}`)
}

/** Validates the option `schemas` or `live.schemas`. `names` lists the commands and views that it may describe. */
export function schemaMap(
  option: string,
  schemas: object | undefined,
  names: readonly string[],
): ReadonlyMap<string, readonly Schema[]> {
  const entries = Object.entries(schemas ?? {}) as [string, Schema[]][]
  for (const [name, list] of entries) {
    if (!names.includes(name)) throw invalidArgument(`a key of ${option}`, name, 'the name of a command or view')
    // Clients may pass arguments only where there are schemas. If a command and a view shared a name, the command's
    // schemas would let clients pass arguments to the view too.
    if (names.indexOf(name) !== names.lastIndexOf(name))
      throw invalidArgument(`a key of ${option}`, name, 'a name that is not both a command and a view: rename one')
    if (!Array.isArray(list)) throw invalidArgument(`${option}.${name}`, list, 'an array with one schema per argument')
    // `expectSchema` accepts undefined as "no schema". Here each item must be a schema, so undefined becomes null.
    for (const [at, schema] of list.entries()) expectSchema(`${option}.${name}[${at}]`, schema ?? null)
  }
  return new Map(entries)
}
