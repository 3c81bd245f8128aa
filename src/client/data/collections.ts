/**
 * Encodes `Map` and `Set`, which MessagePack lacks, as arrays that start with a tag: `[tag, key, value, …]` and
 * `[tag, member, …]`. The tag is a one-byte extension, so every MessagePack library can still parse the value.
 */
import { addExtension } from 'msgpackr'
import { COLLECTION_EXTENSION } from '../../common/base/msgpack.js'

/** The first byte of a MessagePack extension with one byte of data. The extension's type follows it. */
const FIXEXT_1 = 0xd4
// These symbols are registered because msgpackr's extensions are global, and two copies of this package may share them.
const DECODED_MAP_TAG = Symbol.for('holdfast.map')
const DECODED_SET_TAG = Symbol.for('holdfast.set')

class CollectionTag {}
export const MAP_TAG: object = new CollectionTag()
export const SET_TAG: object = new CollectionTag()

addExtension({
  Class: CollectionTag,
  type: COLLECTION_EXTENSION,
  pack: (tag: object) => Uint8Array.of(tag === MAP_TAG ? 0 : 1),
  unpack: ([kind]: Uint8Array) => (kind === 0 ? DECODED_MAP_TAG : DECODED_SET_TAG),
})

/** Replaces the tagged arrays in a value that was just decoded from `bytes`. */
export function withCollections(value: unknown, bytes: Uint8Array): unknown {
  // Most values have no tag, and searching the bytes is much faster than visiting the objects.
  for (let at = bytes.indexOf(FIXEXT_1); at >= 0; at = bytes.indexOf(FIXEXT_1, at + 1)) {
    if (bytes[at + 1] === COLLECTION_EXTENSION) return revive(value)
  }
  return value
}

function revive(value: unknown): unknown {
  if (typeof value === 'symbol') throw new Error('a Map or Set tag is not at the start of an array')
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (!Array.isArray(value)) {
    for (const [name, inner] of Object.entries(value)) (value as Record<string, unknown>)[name] = revive(inner)
    return value
  }
  if (typeof value[0] !== 'symbol') return value.map(revive)
  const items = value.slice(1).map(revive)
  if (value[0] === DECODED_SET_TAG) return new Set(items)
  const map = new Map<unknown, unknown>()
  for (let at = 0; at < items.length; at += 2) map.set(items[at], items[at + 1])
  return map
}
