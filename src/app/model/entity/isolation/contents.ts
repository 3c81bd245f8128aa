/** Records what an object holds, so that a later change to it can be detected and undone. */

import { isDate, isMap, isSet } from '../../../../client/data/encodable.js'
import { isBytes } from '../../../../common/base/bytes.js'

/**
 * A shallow copy of what an object holds, with which `Draft` detects and undoes a reducer's changes to shared objects.
 * It is the items of an array or set, `[key, value, key, value, …]` for a plain object or map, `[time]` for a date, or
 * the bytes of a byte array.
 */
export type Contents = readonly unknown[] | Uint8Array

export function contentsOf(object: object): Contents {
  // Unlike a spread, this does not expand a huge sparse array.
  if (Array.isArray(object)) return Object.values(object)
  const pairs: unknown[] = []
  if (object.constructor !== Object) {
    if (isBytes(object)) return new Uint8Array(object)
    if (isDate(object)) return [object.getTime()]
    if (isSet(object)) return [...object]
    if (isMap(object)) return [...object].flat()
  }
  for (const key of Object.keys(object)) pairs.push(key, (object as Record<string, unknown>)[key])
  return pairs
}

export function hasContents(object: object, contents: Contents): boolean {
  const current = contentsOf(object)
  return current.length === contents.length && current.every((item, at) => Object.is(item, contents[at]))
}

export function restoreContents(object: object, contents: Contents): void {
  if (isBytes(object)) object.set(contents as Uint8Array)
  else if (isDate(object)) object.setTime(contents[0] as number)
  else if (isSet(object)) {
    object.clear()
    for (const member of contents) object.add(member)
  } else if (isMap(object)) {
    object.clear()
    for (let at = 0; at < contents.length; at += 2) object.set(contents[at], contents[at + 1])
  } else if (Array.isArray(object)) {
    // Reflect does not throw if the reducer has frozen the object.
    if (Reflect.set(object, 'length', 0)) Object.assign(object, contents)
  } else {
    for (const key of Object.keys(object)) Reflect.deleteProperty(object, key)
    for (let at = 0; at < contents.length; at += 2) Reflect.set(object, contents[at] as string, contents[at + 1])
  }
}
