import type { Key, Version } from '../../common/base/ids.js'
import type { Layer } from './layers.js'
import type { Head } from './parts.js'
import type { Part, Repository } from './repository.js'
import type { KeySpan } from './source.js'

export interface StoredLayer {
  readonly layer: Layer
  readonly parts: readonly Part[]
}

interface Cursor {
  readonly layer: Layer
  /** Both descending, so that the next one is the last. */
  readonly unread: Part[]
  heads: Head[]
}

/** Goes through the keys of a span as a chain of pictures has them, with one part of each layer in memory. */
export class EarlierKeys {
  readonly #repository: Repository
  readonly #start: Key
  readonly #cursors: readonly Cursor[]

  constructor(repository: Repository, chain: readonly StoredLayer[], { start, end }: KeySpan) {
    this.#repository = repository
    this.#start = start
    this.#cursors = chain.map(({ layer, parts }) => ({
      layer,
      unread: parts.filter(({ first, last }) => last >= start && first < end).reverse(),
      heads: [],
    }))
  }

  /** The versions of the next keys: of all that lie before the returned `end`, which is at most `limit`. */
  async next(limit: Key): Promise<{ versions: Map<Key, Version>; end: Key }> {
    let end = limit
    for (const cursor of this.#cursors) {
      while (cursor.heads.length === 0 && cursor.unread.length > 0) {
        const heads = await this.#repository.heads(cursor.layer, cursor.unread.pop()!)
        cursor.heads = heads.filter(({ key }) => key >= this.#start).reverse()
      }
      const unknownFrom = cursor.unread.at(-1)?.first ?? end
      if (unknownFrom < end) end = unknownFrom
    }
    const versions = new Map<Key, Version>()
    for (const { heads } of this.#cursors) {
      while (heads.length > 0 && heads.at(-1)!.key < end) {
        const { key, version, size } = heads.pop()!
        if (size === null) versions.delete(key)
        else versions.set(key, version)
      }
    }
    return { versions, end }
  }
}
