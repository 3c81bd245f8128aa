import { hash } from 'node:crypto'

/** 128 bits in hex. Visitors may choose the data in a name, so a collision must be infeasible. */
const HASH_LENGTH = 32

interface NameFormat {
  /** The character that plain names cannot contain. */
  readonly separator: '#' | '/'
  readonly lengthMax: number
  /** It precedes the name, and is not escaped. */
  readonly prefix?: string
}

/**
 * Returns what stands for a name that is too long, or has a separator or half a character: `price #2` becomes
 * `price %232#HASH`. The hash tells it from other escaped names, and the separator from all plain ones.
 *
 * Journals, ids and idempotency keys depend on the result, so it must never change between releases.
 *
 * Ids are not treated like this, because every short string is already a valid id, and access rules read ids.
 */
export function escapedName(name: string, { separator, lengthMax, prefix = '' }: NameFormat): string {
  const suffix = separator + hash('sha256', JSON.stringify([prefix, name])).slice(0, HASH_LENGTH)
  const readable = prefix + name.replaceAll(separator, encodeURIComponent(separator))
  return readable.slice(0, lengthMax - suffix.length).toWellFormed() + suffix
}
