/** Validates what clients send. All transports go through here, and a value without a schema is refused (decision 0178). */
import { type Schema, ValidationError } from '../../common/base/schema.js'
import { validate, validateArguments } from '../model/entity/schema.js'
import type { Access } from './access.js'
import { validateCopy } from './hooks.js'

/** Returns the parsed arguments of a command, view or list. */
export async function validateClientArguments(
  { shared }: Access,
  { name, schemas = [] }: { readonly name: string; readonly schemas: readonly Schema[] | undefined },
  args: unknown[],
): Promise<unknown[]> {
  if (args.length > schemas.length) {
    const message = `it has ${args.length} arguments; expected at most ${schemas.length}, one for each of its schemas`
    throw new ValidationError(`the call of ${name}`, [{ path: [], message }])
  }
  return (await validateCopy(shared, args, (copy) => validateArguments(name, schemas, copy))) as unknown[]
}

/** A run's input, or the data of a signal or update. */
export interface ClientValue {
  /** What to send to the host, which applies the schema itself. */
  readonly sent: unknown
  /** What the handler will get, and what the rules therefore see. */
  readonly parsed: unknown
}

export async function validateClientValue(
  { shared }: Access,
  { what, schema }: { readonly what: string; readonly schema: Schema | undefined },
  value: unknown,
): Promise<ClientValue> {
  if (schema !== undefined)
    return { sent: value, parsed: await validateCopy(shared, value, (copy) => validate(what, schema, copy)) }
  // Clients that speak JSON send null for nothing.
  if (value === undefined || value === null) return { sent: undefined, parsed: undefined }
  throw new ValidationError(what, [{ path: [], message: 'expected nothing, because it has no schema' }])
}
