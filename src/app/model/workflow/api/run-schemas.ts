/** The schemas that a workflow declares for what goes into and comes out of its runs. */

import { formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { expectSchema, type Schema } from '../../../../common/base/schema.js'
import { RejectedError } from '../../entity/calls/outcome.js'
import { isRecord } from '../../entity/values/equality.js'
import type { AnyUpdates, GraphOptions, UpdateSchemas } from './types.js'

/** The maps are by name. If one is empty, the workflow declares nothing of that kind, and any name is allowed. */
export interface RunSchemas {
  readonly input: Schema | undefined
  readonly output: Schema | undefined
  readonly signals: ReadonlyMap<string, Schema>
  readonly updates: ReadonlyMap<string, UpdateSchemas>
  readonly published: ReadonlyMap<string, Schema>
}

export interface FunctionSchemas {
  readonly updates?: AnyUpdates
  readonly published?: Readonly<Record<string, Schema>>
}

const NOUNS = { signals: 'signal', updates: 'update', published: 'published value' } as const

/** @throws HoldfastError `INVALID_ARGUMENT` if an option is not a schema. */
export function runSchemasOf(
  { input, output, signals = {} }: GraphOptions,
  { updates = {}, published = {} }: FunctionSchemas,
): RunSchemas {
  expectSchema('input', input)
  expectSchema('output', output)
  for (const [name, schema] of Object.entries(signals)) expectSchema(`signals.${name}`, schema)
  for (const [name, schema] of Object.entries(published)) expectSchema(`published.${name}`, schema)
  for (const [name, schemas] of Object.entries(updates)) expectUpdateSchemas(`updates.${name}`, schemas)
  return {
    input,
    output,
    signals: new Map(Object.entries(signals)),
    updates: new Map(Object.entries(updates)),
    published: new Map(Object.entries(published)),
  }
}

/** Returns the schema of the data of a signal or an update, if it has one. */
export function messageSchemaOf(
  schemas: RunSchemas | undefined,
  { name, isUpdate }: { readonly name: string; readonly isUpdate?: boolean | undefined },
): Schema | undefined {
  return isUpdate ? schemas?.updates.get(name)?.input : schemas?.signals.get(name)
}

/** @throws RejectedError `UNKNOWN_NAME` if the workflow declares other names of this kind. */
export function expectDeclared(
  workflow: string,
  schemas: RunSchemas | undefined,
  kind: keyof typeof NOUNS,
  name: string,
): void {
  const declared = schemas?.[kind]
  if (declared === undefined || declared.size === 0 || declared.has(name)) return
  const problem = `${workflow} has no ${NOUNS[kind]} ${formatArgument(name)}; it has ${[...declared.keys()].join(', ')}`
  throw new RejectedError('UNKNOWN_NAME', problem.toWellFormed())
}

function expectUpdateSchemas(option: string, schemas: UpdateSchemas): void {
  const hasOnlyParts = isRecord(schemas) && Object.keys(schemas).every((key) => key === 'input' || key === 'output')
  if (!hasOnlyParts) throw invalidArgument(option, schemas, '{ input, output }, both of which are optional schemas')
  expectSchema(`${option}.input`, schemas.input)
  expectSchema(`${option}.output`, schemas.output)
}
