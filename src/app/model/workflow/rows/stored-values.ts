/**
 * Fits a value that an earlier release has stored to the schema of the present code (decision 0186).
 *
 * A schema takes what a caller *sends*, and returns the *parsed* value, with defaults and transforms applied. Parsing a
 * parsed value could apply a transform twice, so the two need different functions.
 */
import { parsedValue, type Schema, type StandardResult } from '../../../../common/base/schema.js'
import { isEqualValue, isRecord } from '../../entity/equality.js'
import { validate, validationResultOf } from '../../entity/schema.js'
import { cloneRunValue } from './large-values.js'

type Path = readonly PropertyKey[]
type JsonSchemaOf = (options: { target: string }) => unknown

const transformingSchemas = new WeakMap<Schema, boolean>()

/**
 * Parses what a caller has sent once more. `stored` is the result of the first time. Its defaults are kept if the schema
 * still accepts them, so that a new default does not change what open runs have received.
 *
 * @throws ValidationError
 */
export function parseAgain(
  what: string,
  schema: Schema,
  { sent, stored }: { sent: unknown; stored: unknown },
): unknown {
  const parsed = validate(what, schema, cloneRunValue(sent))
  if (isEqualValue(parsed, stored)) return parsed
  const completed = merge(sent, stored, (own) => own)
  const { issues, value } = resultOf(what, schema, completed)
  return issues === undefined && keepsDefaults(sent, stored, value) ? value : parsed
}

/**
 * Checks a value that is parsed already, and adds the defaults that it lacks. The fields that it has stay as they are.
 *
 * A schema may reject what its own transforms have returned. So if it has any, a rejected field is compared with
 * `example`, a value that some caller has sent. Without one, such a value cannot be checked.
 *
 * @throws ValidationError
 */
export function checkParsed(what: string, schema: Schema, value: unknown, example?: readonly [unknown]): unknown {
  const result = resultOf(what, schema, value)
  if (result.issues === undefined) return withDefaults(value, result.value)
  if (!mayTransform(schema)) return parsedValue(what, result)
  if (example === undefined) return value
  const paths = pathsOf(result)
  const sentAt = (path: Path) => valueAt(example[0], path) ?? valueAt(example[0], withFirstItems(path))
  const probe = paths.reduce((each, path) => withValueAt(each, path, sentAt(path)), value)
  const trial = resultOf(what, schema, probe)
  if (trial.issues !== undefined) {
    const missing = trial.issues.filter((_, at) => valueAt(value, pathsOf(trial)[at]!) === undefined)
    return missing.length > 0 ? parsedValue(what, { issues: missing }) : value
  }
  const invalid = result.issues.filter((_, at) => {
    const path = paths[at]!
    return !isTransformed({ sent: sentAt(path), parsed: valueAt(trial.value, path), field: valueAt(value, path) })
  })
  if (invalid.length > 0) return parsedValue(what, { issues: invalid })
  return withDefaults(
    value,
    paths.reduce((each, path) => withValueAt(each, path, valueAt(value, path)), trial.value),
  )
}

/** Whether a schema returns a value as it is, so that the value can also stand for what a caller has sent. */
export function isLeftUnchanged(schema: Schema | undefined, value: unknown): boolean {
  if (schema === undefined) return true
  const result = resultOf('the value', schema, value)
  return result.issues === undefined && isEqualValue(result.value, value)
}

/** Whether `field` can be the result of the transform that turns `sent` into `parsed`. */
function isTransformed({ sent, parsed, field }: Record<'sent' | 'parsed' | 'field', unknown>): boolean {
  if (sent !== undefined && isEqualValue(sent, parsed)) return false
  return parsed === undefined || parsed === null || field === null || kindOf(parsed) === kindOf(field)
}

/** A schema has no transforms if the JSON Schemas of what it takes and returns agree. If it has none, we cannot tell. */
function mayTransform(schema: Schema): boolean {
  if (!transformingSchemas.has(schema)) {
    const input = shapeOf(schema, 'input')
    transformingSchemas.set(schema, input === null || input !== shapeOf(schema, 'output'))
  }
  return transformingSchemas.get(schema)!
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

/** A transform may throw if it gets something else than it was written for. */
function resultOf(what: string, schema: Schema, value: unknown): StandardResult {
  try {
    return validationResultOf(what, schema, cloneRunValue(value))
  } catch (error) {
    return { issues: [{ message: String(error) }] }
  }
}

/** A field of another type than the schema returns has not been transformed yet, so only such a field is replaced. */
function withDefaults(value: unknown, parsed: unknown): unknown {
  return merge(value, parsed, (own, other) => (other === undefined || kindOf(own) === kindOf(other) ? own : other))
}

/** Adds the fields of `other` that `own` lacks, at any depth. `choose` decides about the fields that both have. */
function merge(own: unknown, other: unknown, choose: (own: unknown, other: unknown) => unknown): unknown {
  if (own === undefined) return other
  if (Array.isArray(own) && Array.isArray(other) && own.length === other.length)
    return own.map((item, at) => merge(item, other[at], choose))
  if (!isRecord(own) || !isRecord(other)) return choose(own, other)
  const keys = Object.keys({ ...own, ...other }).filter((key) => key in own || other[key] !== undefined)
  return Object.fromEntries(keys.map((key) => [key, merge(fieldOf(own, key), fieldOf(other, key), choose)]))
}

/** Whether the fields that `stored` has in addition to `sent` have come through the schema unchanged, or not at all. */
function keepsDefaults(sent: unknown, stored: unknown, parsed: unknown): boolean {
  if (sent === undefined) return stored === undefined || parsed === undefined || isEqualValue(stored, parsed)
  if (!isContainer(sent) || !isContainer(stored)) return true
  return Object.keys(stored).every((key) =>
    keepsDefaults(fieldOf(sent, key), fieldOf(stored, key), fieldOf(parsed, key)),
  )
}

function pathsOf({ issues = [] }: StandardResult): Path[] {
  return issues.map(({ path = [] }) =>
    path.map((part) => (typeof part === 'object' ? (part.key as PropertyKey) : part)),
  )
}

function withFirstItems(path: Path): Path {
  return path.map((key) => (typeof key === 'number' ? 0 : key))
}

function valueAt(value: unknown, path: Path): unknown {
  return path.reduce<unknown>(fieldOf, value)
}

function withValueAt(value: unknown, [key, ...rest]: Path, field: unknown): unknown {
  if (key === undefined) return field
  if (!isContainer(value)) return value
  const changed = withValueAt(fieldOf(value, key), rest, field)
  if (!Array.isArray(value)) return { ...value, [key]: changed }
  return value.map((item, at) => (at === key ? changed : item))
}

function fieldOf(value: unknown, key: PropertyKey): unknown {
  return isContainer(value) && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined
}

function isContainer(value: unknown): value is object {
  return Array.isArray(value) || isRecord(value)
}

function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value)
}
