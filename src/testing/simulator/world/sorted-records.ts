import type { DbRow } from '../../../store/storage/types.js'

const CHUNK_RECORDS_MAX = 512

interface Chunk {
  readonly keys: string[]
  readonly puts: DbRow[]
}

export interface StringBounds {
  readonly gte: string
  readonly lt: string
  readonly reverse: boolean
  readonly limit: number
  readonly bytesMax: number
}

/**
 * The sorted map that holds the records of the simulated LevelDB. It is a list of short sorted arrays (chunks), so an
 * insertion shifts the elements of only one chunk. Keys are binary strings.
 */
export class SortedRecords {
  readonly #chunks: Chunk[] = [{ keys: [], puts: [] }]

  /** Returns the former record. */
  put(key: string, put: DbRow): DbRow | null {
    const index = this.#chunkOf(key)
    const chunk = this.#chunks[index]!
    const position = lowerBound(chunk.keys, key)
    if (chunk.keys[position] === key) {
      const before = chunk.puts[position]!
      chunk.puts[position] = put
      return before
    }
    chunk.keys.splice(position, 0, key)
    chunk.puts.splice(position, 0, put)
    if (chunk.keys.length > CHUNK_RECORDS_MAX) this.#splitChunk(index)
    return null
  }

  /** Returns the removed record. */
  remove(key: string): DbRow | null {
    const index = this.#chunkOf(key)
    const chunk = this.#chunks[index]!
    const position = lowerBound(chunk.keys, key)
    if (chunk.keys[position] !== key) return null
    chunk.keys.splice(position, 1)
    const [before] = chunk.puts.splice(position, 1)
    if (chunk.keys.length === 0 && this.#chunks.length > 1) this.#chunks.splice(index, 1)
    return before ?? null
  }

  has(key: string): boolean {
    const { keys } = this.#chunks[this.#chunkOf(key)]!
    return keys[lowerBound(keys, key)] === key
  }

  range({ gte, lt, reverse, limit, bytesMax }: StringBounds): DbRow[] {
    const rows: DbRow[] = []
    if (gte >= lt) return rows
    const step = reverse ? -1 : 1
    let index = this.#chunkOf(reverse ? lt : gte)
    let position = lowerBound(this.#chunks[index]!.keys, reverse ? lt : gte) - (reverse ? 1 : 0)
    for (let bytes = 0; rows.length < limit && bytes < bytesMax; position += step) {
      let chunk = this.#chunks[index]!
      while (position < 0 || position >= chunk.keys.length) {
        index += step
        const next = this.#chunks[index]
        if (next === undefined) return rows
        chunk = next
        position = reverse ? chunk.keys.length - 1 : 0
      }
      const key = chunk.keys[position]!
      if (reverse ? key < gte : key >= lt) return rows
      const put = chunk.puts[position]!
      rows.push(put)
      bytes += put.key.length + put.value.length
    }
    return rows
  }

  /** The last chunk that begins at or before `key`, or else the first one. */
  #chunkOf(key: string): number {
    let low = 0
    let high = this.#chunks.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (this.#chunks[middle]!.keys[0]! <= key) low = middle
      else high = middle - 1
    }
    return low
  }

  #splitChunk(index: number): void {
    const chunk = this.#chunks[index]!
    const half = chunk.keys.length >>> 1
    this.#chunks.splice(index + 1, 0, { keys: chunk.keys.splice(half), puts: chunk.puts.splice(half) })
  }
}

/** Index of the first key >= `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (keys[middle]! < key) low = middle + 1
    else high = middle
  }
  return low
}
