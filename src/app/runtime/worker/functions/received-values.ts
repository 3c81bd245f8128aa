/**
 * Gives a workflow function a stored value as its present schema parses it, whichever release has stored that value
 * (decision 0186). This happens in every replay, so it must have the same result every time.
 */
import type { Schema } from '../../../../common/base/schema.js'
import { isEqualValue, isRecord } from '../../../model/entity/equality.js'
import type { ValueOrigin } from '../../../model/workflow/api/types.js'
import { invalid } from '../../../model/workflow/graphs/graph.js'
import { cloneRunValue } from '../../../model/workflow/rows/large-values.js'
import { checkParsed, parseAgain } from '../../../model/workflow/rows/stored-values.js'
import { unwatched } from './nondeterminism.js'

/** This much earlier, every part of a date and time is different. */
const CLOCK_SHIFT_MS = 90_061_001
/** The schema that accepted a value has read its host's clock, which may differ this much from the run's time. */
const CLOCK_SKEW_MS_MAX = 60_000

/**
 * Returns a copy of `stored` that passes the schema.
 *
 * @throws ValidationError if there is none.
 */
export function parseStored(what: string, schema: Schema | undefined, stored: unknown, origin: ValueOrigin): unknown {
  const [sent] = origin.sent ?? [stored]
  if (schema === undefined) return cloneRunValue(sent)
  const parse = () =>
    origin.isParsed ? checkParsed(what, schema, stored, origin.example) : parseAgain(what, schema, { sent, stored })
  const { parsed, at } = parseWhenValid(origin, parse)
  if (isEqualValue(parsed, stored)) return cloneRunValue(stored)
  // A second result shows which fields depend on the time or on chance.
  let second: unknown
  try {
    second = atTime(at - CLOCK_SHIFT_MS, parse)
  } catch {
    second = atTime(at, parse)
  }
  return cloneRunValue(repeatable(what, [parsed, second], stored))
}

/** Parses a value at the first of the times at which it may have been accepted, and returns that time too. */
function parseWhenValid(origin: ValueOrigin, parse: () => unknown): { parsed: unknown; at: number } {
  const times = [origin.at, origin.at + CLOCK_SKEW_MS_MAX, origin.at - CLOCK_SKEW_MS_MAX, origin.firstAt ?? []].flat()
  const errors: unknown[] = []
  for (const at of times) {
    try {
      return { parsed: atTime(at, parse), at }
    } catch (error) {
      errors.push(error)
    }
  }
  throw errors[0]
}

/** Runs a schema with a clock that stands still. A date that had to be in the future must pass a year later too. */
export function atTime<T>(nowMs: number, parse: () => T): T {
  const original = Date
  const stopped = new Proxy(original, {
    construct: (target, args, newTarget) => Reflect.construct(target, args.length > 0 ? args : [nowMs], newTarget),
    get: (target, key) => (key === 'now' ? () => nowMs : Reflect.get(target, key)),
  })
  Reflect.set(globalThis, 'Date', stopped)
  try {
    return unwatched(parse)
  } finally {
    Reflect.set(globalThis, 'Date', original)
  }
}

/** Takes the stored value for each field in which two results of one schema differ. */
function repeatable(what: string, [first, second]: readonly unknown[], stored: unknown): unknown {
  if (isEqualValue(first, second)) return first
  const part = (key: string | number) =>
    repeatable(`${what}.${key}`, [Object(first)[key], Object(second)[key]], Object(stored)[key])
  if (Array.isArray(first)) return first.map((_, at) => part(at))
  if (isRecord(first)) return Object.fromEntries(Object.keys(first).map((key) => [key, part(key)]))
  if (stored !== undefined) return stored
  throw invalid(`${what} was not stored, and its default would be different in every replay`)
}
