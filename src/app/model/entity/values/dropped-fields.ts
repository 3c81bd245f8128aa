/**
 * Describes the fields of a client's value that a schema has dropped. A gateway admits a call by the rules of its own
 * release, which know nothing of those fields, so a host of another release must not keep them (decision 0178). Values are
 * not compared, because a schema may give others each time.
 */
import { hash } from 'node:crypto'
import { isRecord } from './equality.js'

/** `true` stands for a part that was dropped whole. */
type Dropped = true | { readonly [name: string]: Dropped }

/** A run stores the description of its input, and a client can send any number of unknown fields. */
const DESCRIPTION_LENGTH_MAX = 1_000
const HASH_PREFIX = '#'

/** Returns the dropped fields as JSON, or as a hash if that is too long. It is undefined if there are none. */
export function droppedFieldsOf(sent: unknown, parsed: unknown): string | undefined {
  const dropped = findDropped(sent, parsed)
  if (dropped === undefined) return undefined
  const json = JSON.stringify(dropped)
  return json.length <= DESCRIPTION_LENGTH_MAX ? json : HASH_PREFIX + hash('sha256', json, 'base64url')
}

/** Tells a result of `droppedFieldsOf` from the hash of a value, which is in base64url. */
export function isDroppedFields(text: string): boolean {
  return text.startsWith('{') || text.startsWith(HASH_PREFIX)
}

/** Whether a schema that has dropped `own` keeps nothing of `expected`. A hash shows that only if both are equal. */
export function dropsAll(own: string | undefined, expected: string | undefined): boolean {
  if (expected === undefined || own === expected) return true
  if (own === undefined || own.startsWith(HASH_PREFIX) || expected.startsWith(HASH_PREFIX)) return false
  return covers(JSON.parse(own), JSON.parse(expected))
}

function covers(own: Dropped, expected: Dropped): boolean {
  if (own === true || expected === true) return own === true
  return Object.entries(expected).every(([name, part]) => Object.hasOwn(own, name) && covers(own[name]!, part))
}

function findDropped(sent: unknown, parsed: unknown): Dropped | undefined {
  if (!isRecord(sent) && !Array.isArray(sent) && !isCollection(sent)) return undefined
  const kept = partsOf(parsed)
  const dropped: [string, Dropped][] = []
  for (const [name, part] of Object.entries(partsOf(sent))) {
    if (part === undefined) continue
    const keptPart = Object.hasOwn(kept, name) ? kept[name] : undefined
    const within = keptPart === undefined ? true : findDropped(part, keptPart)
    if (within !== undefined) dropped.push([name, within])
  }
  return dropped.length === 0 ? undefined : Object.fromEntries(dropped)
}

/** The items of a map or set are named by their positions, like those of an array. */
function partsOf(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return {}
  return (isCollection(value) ? [...value] : value) as Record<string, unknown>
}

function isCollection(value: unknown): value is Map<unknown, unknown> | Set<unknown> {
  return value instanceof Map || value instanceof Set
}
