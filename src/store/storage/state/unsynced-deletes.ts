import type { Key, StorageId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'

interface Piece {
  readonly start: Key
  /** After the last key that was touched. */
  readonly end: Key
}

/** Where records were deleted that a power cut could restore, until a sync that began later is done. */
export class UnsyncedDeletes {
  #since: Map<StorageId, Piece[]> = new Map()
  /** Each is covered by a sync in progress. */
  readonly #covered = new Set<Map<StorageId, Piece[]>>()
  readonly #limits: Limits

  constructor(limits: Limits) {
    this.#limits = limits
  }

  add(storage: StorageId, piece: Piece): void {
    const pieces = merged(this.#since.get(storage) ?? [], piece)
    this.#since.set(storage, this.#limits.exceeds('unsyncedSpansMax', pieces.length) ? [hull(pieces)] : pieces)
  }

  /** Returns a function that tells whether records of a key were deleted before now and may come back. */
  picture(storage: StorageId): (key: Key) => boolean {
    const pieces = [this.#since, ...this.#covered].flatMap((map) => map.get(storage) ?? [])
    return (key) => pieces.some(({ start, end }) => start <= key && key < end)
  }

  /** A sync begins now. Call the returned function when it is done. */
  syncBegins(): () => void {
    const covered = this.#since
    this.#since = new Map()
    this.#covered.add(covered)
    return () => this.#covered.delete(covered)
  }
}

/** Passes follow each other, so a new piece usually begins where the last one ended, or is the same one. */
function merged(pieces: readonly Piece[], piece: Piece): Piece[] {
  const last = pieces.at(-1)
  if (last === undefined || piece.start > last.end || piece.end < last.start) return [...pieces, piece]
  return [...pieces.slice(0, -1), hull([last, piece])]
}

function hull(pieces: readonly Piece[]): Piece {
  return pieces.reduce((a, b) => ({
    start: a.start < b.start ? a.start : b.start,
    end: a.end > b.end ? a.end : b.end,
  }))
}
