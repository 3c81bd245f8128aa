/**
 * Refuses `add(100, { idempotencyKey })`. The command would ignore that argument, so a retry of the call would run it
 * again. The compiler refuses it too, but plain JavaScript and handles without a definition are not checked.
 */
import { ValidationError } from '../../../../common/base/schema.js'
import type { EntityDefinition } from '../definition.js'
import { isRecord } from '../values/equality.js'

const HANDLE_OPTIONS: readonly string[] = ['idempotencyKey', 'timeout', 'consistency']

/** A command declares the arguments that have a schema, or else the parameters that its function's `length` counts. */
export function describeMisplacedKey(
  definition: EntityDefinition,
  name: string,
  args: readonly unknown[],
): string | null {
  // The function's first parameter is the context.
  const declared = definition.commandSchemas.get(name)?.length ?? definition.commands.get(name)!.length - 1
  const at = findUndeclared(args, declared, (value) => isOptions(value, HANDLE_OPTIONS) && 'idempotencyKey' in value)
  return at === undefined ? null : `argument ${at + 1} is an idempotency key, for which ${name} declares no parameter`
}

/** @throws ValidationError if an undeclared argument looks like the options of a handle, with an idempotency key. */
export function expectNoMisplacedKey(definition: EntityDefinition, name: string, args: readonly unknown[]): void {
  const problem = describeMisplacedKey(definition, name, args)
  if (problem === null) return
  const advice = `write withOptions({ idempotencyKey }).${name}(…), or declare the argument in schemas`
  throw new ValidationError(`the call of ${name}`, [{ path: [], message: `${problem}; ${advice}` }])
}

/** Returns the index of the last argument that matches, unless it is among the first `declared`. */
export function findUndeclared(
  args: readonly unknown[],
  declared: number,
  matches: (value: unknown) => boolean,
): number | undefined {
  const at = args.findLastIndex(matches)
  return at === -1 || at < declared ? undefined : at
}

/** An object with other fields than `names` is data, which a rest parameter or one with a default may well take. */
export function isOptions(value: unknown, names: readonly string[]): value is object {
  const given = isRecord(value) ? Object.keys(value) : []
  return given.length > 0 && given.every((name) => names.includes(name))
}
