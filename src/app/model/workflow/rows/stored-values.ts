/**
 * Fits a value that an earlier release has stored to the schema of the present code (decision 0186).
 *
 * A schema takes what a caller *sends*, and returns the *parsed* value, with defaults and transforms applied. Parsing a
 * parsed value could apply a transform twice, so the two need different functions.
 */
import { parsedValue, type Schema, type StandardResult } from '../../../../common/base/schema.js'
import { mayTransform, partsOf } from '../../../../common/base/schema-parts.js'
import { isEqualValue, isRecord } from '../../entity/equality.js'
import { validate, validationResultOf } from '../../entity/schema.js'
import { cloneRunValue } from './large-values.js'

type Path = readonly PropertyKey[]
type Issues = NonNullable<StandardResult['issues']>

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
 * A schema may reject what its own transforms have returned. So if it has any, its fields are checked one by one. Those
 * with a transform can only be compared with `example`, a value that some caller has sent.
 *
 * @throws ValidationError
 */
export function checkParsed(what: string, schema: Schema, value: unknown, example?: readonly [unknown]): unknown {
  const result = resultOf(what, schema, value)
  if (result.issues === undefined) return withDefaults(value, result.value)
  const checked = checkPart({ what, path: [] }, schema, value)
  if (example === undefined) return checked
  return withDefaults(checked, compareWithExample(what, schema, { value, issues: result.issues, sent: example[0] }))
}

/** Where a part is in the value that is being checked. */
interface Place {
  readonly what: string
  readonly path: Path
}

/** Checks all of a value that no transform has touched, and adds the defaults. */
function checkPart(place: Place, schema: Schema, value: unknown): unknown {
  const { issues, value: parsed } = resultOf(place.what, schema, value)
  if (issues === undefined) return withDefaults(value, parsed)
  if (!mayTransform(schema)) return reject(place, issues)
  const parts = partsOf(schema)
  if (parts.kind === 'opaque') return value
  if (parts.kind === 'wrapper') return checkPart(place, parts.inner, value)
  if (parts.kind === 'array' && Array.isArray(value))
    return value.map((item, at) => checkPart(inside(place, at), parts.item, item))
  if (!isRecord(value)) return reject(place, issues)
  // A record of Zod 3 looks like an array.
  if (parts.kind === 'array') return value
  const missing = issues.filter((issue) => pathOf(issue).length === 1 && !Object.hasOwn(value, pathOf(issue)[0]!))
  return missing.length > 0 ? reject(place, missing) : checkFields(place, parts.fields, value)
}

function checkFields(place: Place, fields: Readonly<Record<string, Schema>>, value: Record<string, unknown>): unknown {
  const checked = { ...value }
  for (const [key, schema] of Object.entries(fields)) {
    if (Object.hasOwn(value, key)) {
      checked[key] = checkPart(inside(place, key), schema, value[key])
      continue
    }
    const { issues, value: fallback } = resultOf(place.what, schema, undefined)
    if (issues === undefined && fallback !== undefined) checked[key] = fallback
  }
  return checked
}

/**
 * Puts the example's fields in place of the rejected ones, to see whether the schema transforms those. Returns the value
 * with the defaults that this has shown, or undefined if the example does not help.
 */
function compareWithExample(
  what: string,
  schema: Schema,
  { value, issues, sent }: { value: unknown; issues: Issues; sent: unknown },
): unknown {
  const paths = issues.map(pathOf)
  const sentAt = (path: Path) => valueAt(sent, path) ?? valueAt(sent, withFirstItems(path))
  const probe = paths.reduce((each, path) => withValueAt(each, path, sentAt(path)), value)
  const trial = resultOf(what, schema, probe)
  if (trial.issues !== undefined) {
    // A field that is missing, or still is what the caller has sent, cannot be the result of a transform that rejects it.
    const untransformed = trial.issues.filter((issue) => {
      const field = valueAt(value, pathOf(issue))
      return field === undefined || isEqualValue(field, sentAt(pathOf(issue)))
    })
    return untransformed.length > 0 ? parsedValue(what, { issues: untransformed }) : undefined
  }
  const invalid = issues.filter((issue) => {
    const path = pathOf(issue)
    return !isTransformed({ sent: sentAt(path), parsed: valueAt(trial.value, path), field: valueAt(value, path) })
  })
  if (invalid.length > 0) return parsedValue(what, { issues: invalid })
  return paths.reduce((each, path) => withValueAt(each, path, valueAt(value, path)), trial.value)
}

function inside({ what, path }: Place, key: PropertyKey): Place {
  return { what, path: [...path, key] }
}

/** @throws ValidationError */
function reject({ what, path }: Place, issues: Issues): unknown {
  return parsedValue(what, { issues: issues.map((issue) => ({ ...issue, path: [...path, ...pathOf(issue)] })) })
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

function pathOf({ path = [] }: Issues[number]): Path {
  return path.map((part) => (typeof part === 'object' ? (part.key as PropertyKey) : part))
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
