import { inspect, isDeepStrictEqual } from 'node:util'
import { isPlain } from '../data/encodable.js'

/** One value at the three stages of an update: in the table, after the callback, and after the schema. */
interface Stages<T> {
  readonly stored: T
  readonly changed: T
  readonly parsed: T
}

type Fields = Readonly<Record<string, unknown>>

/**
 * Puts back the stored fields that an update has left alone, and that the schema has stripped. Most schemas strip what
 * they do not know, so an old release would otherwise erase the fields of a newer one. A new or changed value is never
 * put back, because nothing has validated it.
 */
export function withUnknownFields({ stored, changed, parsed }: Stages<unknown>): unknown {
  if (isFields(stored) && isFields(changed) && isFields(parsed)) return mergeFields({ stored, changed, parsed })
  if (Array.isArray(stored) && Array.isArray(changed) && Array.isArray(parsed))
    return mergeItems({ stored, changed, parsed })
  return parsed
}

function mergeFields({ stored, changed, parsed }: Stages<Fields>): Fields {
  const known = Object.keys(parsed).map((name) => [
    name,
    withUnknownFields({ stored: stored[name], changed: changed[name], parsed: parsed[name] }),
  ])
  const unknown = Object.entries(stored).filter(
    ([name, value]) => !Object.hasOwn(parsed, name) && isDeepStrictEqual(changed[name], value),
  )
  return Object.fromEntries([...known, ...unknown])
}

/** An item is matched with the stored one at its position, or else with an equal one. */
function mergeItems({ stored, changed, parsed }: Stages<readonly unknown[]>): unknown[] {
  let storedByText: Map<string, unknown> | undefined
  return parsed.map((item, at) => {
    // Nothing less than the whole item will do, because the schema may have reordered the array.
    const isRestoredBy = (origin: unknown) =>
      isDeepStrictEqual(withUnknownFields({ stored: origin, changed: changed[at], parsed: item }), changed[at])
    if (isRestoredBy(stored[at])) return changed[at]
    storedByText ??= new Map(stored.map((each) => [inspect(each, { depth: null }), each]))
    return isRestoredBy(storedByText.get(inspect(changed[at], { depth: null }))) ? changed[at] : item
  })
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && isPlain(value)
}
