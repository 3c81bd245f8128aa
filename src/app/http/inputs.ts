/** Validates what clients send. All transports go through here, and a value without a schema is refused (decision 0178). */
import { HoldfastError } from '../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../common/base/library.js'
import { type Schema, ValidationError } from '../../common/base/schema.js'
import {
  type CheckedMessage,
  checkedHashOf,
  checkedMessageOf,
  hasKeptAll,
} from '../model/entity/values/checked-hash.js'
import { droppedFieldsOf } from '../model/entity/values/dropped-fields.js'
import { findDifference, isEqualValue } from '../model/entity/values/equality.js'
import { validate, validateArguments } from '../model/entity/values/schema.js'
import type { Access } from './access.js'
import { validateCopy } from './hooks.js'

/** The second parse waits this long, so that a schema which reads the clock fails every time, and not now and then. */
const REPARSE_AFTER_MS = 2

/** What the schemas have made of a client's value. The host gets that value, and parses it again for the handler. */
export interface ParsedInput<T = unknown> {
  readonly input: T
  /** Throws if another parse gives another result. It is missing if the schemas have changed nothing. */
  readonly expectRepeatable?: () => Promise<void>
}

export interface ParsedArguments extends ParsedInput<unknown[]> {
  /** Returns the `checkedArgs` for the host. Call it after the rules have run. */
  readonly checkedHash?: () => string | undefined
}

/** Parses the arguments of a command, view or list. */
export function validateClientArguments(
  access: Access,
  { name, schemas = [] }: { readonly name: string; readonly schemas: readonly Schema[] | undefined },
  args: unknown[],
): ParsedArguments {
  if (args.length > schemas.length) {
    const message = `it has ${args.length} arguments; expected at most ${schemas.length}, one for each of its schemas`
    throw new ValidationError(`the call of ${name}`, [{ path: [], message }])
  }
  const parseArguments = (copy: unknown[]) => validateArguments(name, schemas, copy)
  const parsed = parse(access, `the arguments of ${name}`, args, parseArguments)
  if (parsed.expectRepeatable === undefined || hasKeptAll(args, parsed.input)) return parsed
  const { expectRepeatable, wasRead } = trackReading(parsed)
  const values = parsed.input.slice(0, args.length)
  const checkedHash = () => (wasRead() ? checkedHashOf(values) : droppedFields(access, args, values))
  return { input: parsed.input, expectRepeatable, checkedHash }
}

/** A run's input, or the data of a signal or update. */
export interface ClientValue {
  /** What to send to the host, which applies the schema itself. */
  readonly sent: unknown
  /** What the handler will get, and what the rules therefore see. */
  readonly parsed: ParsedInput
  /** Returns what the run's own schema must agree with: the input's hash if a rule has read it, or else its dropped fields. */
  checkedHash(): string | undefined
  /** The same for a signal or an update. */
  checkedMessage(): CheckedMessage | undefined
}

/** Clients that speak JSON send null for nothing, so null is a value only if the schema accepts it. */
export function validateClientValue(
  access: Access,
  { what, schema }: { readonly what: string; readonly schema: Schema | undefined },
  value: unknown,
): ClientValue {
  const parseValue = (copy: unknown) => {
    if (schema !== undefined || copy === undefined) return validate(what, schema, copy)
    throw new ValidationError(what, [{ path: [], message: 'expected nothing, because it has no schema' }])
  }
  const accept = (sent: unknown) => clientValueOf(access, sent, parse(access, what, sent, parseValue))
  try {
    return accept(value)
  } catch (error) {
    if (value !== null || !(error instanceof ValidationError)) throw error
    try {
      return accept(undefined)
    } catch {
      throw error
    }
  }
}

function clientValueOf(access: Access, sent: unknown, parsed: ParsedInput): ClientValue {
  const { expectRepeatable, wasRead } = trackReading(parsed)
  return {
    sent,
    parsed: { input: parsed.input, expectRepeatable },
    checkedHash: () => (wasRead() ? checkedHashOf(parsed.input) : droppedFields(access, sent, parsed.input)),
    checkedMessage: () =>
      wasRead() ? checkedMessageOf(sent, parsed.input) : droppedFields(access, sent, parsed.input),
  }
}

/** A host of 0.8.0 would take the description for a hash, and refuse the call. */
function droppedFields({ shared }: Access, sent: unknown, parsed: unknown): string | undefined {
  const dropped = droppedFieldsOf(sent, parsed)
  return dropped !== undefined && shared.format() >= FORMAT_OF_0_9 ? dropped : undefined
}

/** `expectRepeatable` is called whenever a rule has read the input. */
function trackReading(parsed: ParsedInput) {
  let wasRead = false
  const expectRepeatable = async () => {
    wasRead = true
    await parsed.expectRepeatable?.()
  }
  return { expectRepeatable, wasRead: () => wasRead }
}

function parse<Sent, T>({ shared }: Access, what: string, sent: Sent, parseCopy: (copy: Sent) => T): ParsedInput<T> {
  const input = validateCopy(shared, sent, parseCopy) as T
  // A schema that has changed nothing has added nothing that could differ.
  if (isEqualValue(input, sent)) return { input }
  let isConfirmed = false
  const expectRepeatable = async () => {
    if (isConfirmed) return
    await new Promise<void>((resolve) => shared.clock.setTimer(REPARSE_AFTER_MS, resolve))
    const path = findDifference(input, validateCopy(shared, sent, parseCopy))
    if (path !== null) throw unrepeatableError(what, path)
    isConfirmed = true
  }
  return { input, expectRepeatable }
}

function unrepeatableError(what: string, path: string): HoldfastError {
  const place = path === '' ? '' : ` at ${path}`
  const problem = `the schema of ${what} gives another value${place} each time, so the handler would not get the input that was checked`
  return new HoldfastError(
    'COMMAND_FAILED',
    `${problem}; move random values and the time from the schema to the handler`,
  )
}
