/**
 * Looks into a schema, to find out which fields it may transform. Standard Schema does not say that, so this reads the
 * public properties of Zod and Valibot. A schema of another library has no visible parts.
 */
import type { Schema } from './schema.js'

export type SchemaParts =
  | { readonly kind: 'object'; readonly fields: Readonly<Record<string, Schema>> }
  | { readonly kind: 'array'; readonly item: Schema }
  /** Such as an optional value. */
  | { readonly kind: 'wrapper'; readonly inner: Schema }
  | { readonly kind: 'opaque' }

interface ZodSchema {
  readonly type?: string
  readonly shape?: Record<string, Schema>
  readonly element?: Schema
  unwrap?(): Schema
}

interface ValibotSchema {
  readonly entries?: Record<string, Schema>
  readonly item?: Schema
  readonly wrapped?: Schema
  readonly pipe?: readonly { readonly kind: string }[]
}

type JsonSchemaOf = (options: { target: string }) => unknown

/** JSON Schema cannot describe these types of Zod. */
const TYPES_WITHOUT_JSON = ['date', 'bigint']
const transformingSchemas = new WeakMap<Schema, boolean>()

/** A schema that transforms its value as a whole is opaque, because its parts say nothing about the result. */
export function partsOf(schema: Schema): SchemaParts {
  if (isValibot(schema)) {
    const { entries, item, wrapped, pipe = [] } = schema
    const hasOnlyChecks = pipe.slice(1).every(({ kind }) => kind === 'validation' || kind === 'metadata')
    const isNestedPipe = pipe[0] !== undefined && 'pipe' in pipe[0]
    return hasOnlyChecks && !isNestedPipe ? firstOf(entries, item, wrapped) : { kind: 'opaque' }
  }
  return isZod(schema) ? firstOf(schema.shape, schema.element, schema.unwrap?.()) : { kind: 'opaque' }
}

/** Returns false only if the schema is known to have no transforms, at any depth. */
export function mayTransform(schema: Schema): boolean {
  return transformingSchemas.getOrInsertComputed(schema, () => !isPlain(schema))
}

function isPlain(schema: Schema): boolean {
  if (isValibot(schema)) {
    const text = JSON.stringify(schema, (_, value) => (typeof value === 'bigint' ? undefined : value))
    return !text.includes('"kind":"transformation"') && !text.includes('"type":"lazy"')
  }
  if (isZod(schema) && TYPES_WITHOUT_JSON.includes(schema.type ?? '')) return true
  const input = shapeOf(schema, 'input')
  return input !== null && input === shapeOf(schema, 'output')
}

/** Returns a JSON Schema as text, without the keywords that differ because of defaults and unknown keys. */
function shapeOf(schema: Schema, side: 'input' | 'output'): string | null {
  const { jsonSchema } = schema['~standard'] as { jsonSchema?: Record<typeof side, JsonSchemaOf> }
  try {
    const described = jsonSchema![side]({ target: 'draft-2020-12' })
    return JSON.stringify(described, (key, value) =>
      key === 'required' || key === 'default' || value === false ? undefined : value,
    )
  } catch {
    return null
  }
}

function firstOf(fields?: Record<string, Schema>, item?: Schema, inner?: Schema): SchemaParts {
  if (fields !== undefined) return { kind: 'object', fields }
  if (item !== undefined) return { kind: 'array', item }
  return inner === undefined ? { kind: 'opaque' } : { kind: 'wrapper', inner }
}

function isZod(schema: Schema): schema is Schema & ZodSchema & { readonly parse: unknown } {
  return Reflect.get(schema['~standard'], 'vendor') === 'zod'
}

/** The adapter for JSON Schema has the same vendor, but hides the schema's properties. */
function isValibot(schema: Schema): schema is Schema & ValibotSchema & { readonly kind: 'schema' } {
  return Reflect.get(schema['~standard'], 'vendor') === 'valibot' && 'kind' in schema
}
