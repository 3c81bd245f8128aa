import type { Key, Version } from '../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../common/base/version.js'
import { bytesOfChange, bytesOfChanges, type ChangesReplyBody, type StoredChange } from '../../common/protocol/changes.js'
import type { Mark, Position } from './token.js'

/** A part of a watched span that lies in one range, as far as is known. */
export interface Piece {
  readonly start: Key
  end: Key
  /** Delivered up to this version, and received up to `upTo`. */
  after: Version
  upTo: Version
  /** The changes between the two, and their size. */
  readonly changes: StoredChange[]
  bytes: number
  /** No later command wrote both to this piece and to one before it. */
  splitVersion: Version
}

/** The changes of a piece's keys below `end`, up to `version`. */
export interface PiecePage extends Pick<ChangesReplyBody, 'changes' | 'splitVersion'> {
  readonly end: Key
  readonly version: Version
}

export interface BatchSize {
  readonly changesMax: number
  readonly bytesMax: number
}

/** A change, and the index of its piece. */
interface Placed {
  readonly change: StoredChange
  readonly at: number
}

/**
 * Merges the pages of the ranges of a span into batches. Ranges do not wait for each other, except for what was written
 * before a split: each half returns only its own keys of such a command. So a change is delivered once all pieces that
 * were in one range with it at that time have been received up to its version. They can always get there, as both halves
 * begin with the clock of the split.
 */
export class Pieces {
  readonly #all: Piece[]

  constructor({ marks, end }: Pick<Position, 'marks' | 'end'>) {
    this.#all = marks.map((mark, at) => pieceOf(mark, marks[at + 1]?.start ?? end))
  }

  get all(): readonly Piece[] {
    return this.#all
  }

  get marks(): readonly Mark[] {
    return this.#all.map(({ start, after }) => ({ start, after }))
  }

  receive(piece: Piece, page: PiecePage): void {
    if (page.end < piece.end) this.#split(piece, page.end)
    append(piece, page.changes)
    piece.upTo = page.version
    if (page.splitVersion < piece.splitVersion) piece.splitVersion = page.splitVersion
  }

  /** How much of a batch can be delivered. */
  fill(size: BatchSize): 'empty' | 'partial' | 'full' {
    const { batch, isFull } = this.#next(size, this.#horizons())
    return isFull ? 'full' : batch.length > 0 ? 'partial' : 'empty'
  }

  /** Removes the next batch, which may be empty, and moves the marks behind it. */
  take(size: BatchSize): readonly StoredChange[] {
    const horizons = this.#horizons()
    const { batch } = this.#next(size, horizons)
    const counts = this.#all.map(() => 0)
    for (const { at } of batch) counts[at]!++
    for (const [at, piece] of this.#all.entries()) {
      piece.bytes -= bytesOfChanges(piece.changes.splice(0, counts[at]))
      const undelivered = piece.changes[0]?.version ?? LAST_VERSION
      piece.after = maxVersion(piece.after, Math.min(horizons[at]!, undelivered - 1) as Version)
    }
    return batch.map(({ change }) => change)
  }

  #split(piece: Piece, start: Key): void {
    const rest = { ...pieceOf({ start, after: piece.after }, piece.end), upTo: piece.upTo }
    piece.end = start
    piece.bytes = 0
    for (const change of piece.changes.splice(0)) append(change.key < start ? piece : rest, [change])
    this.#all.splice(this.#all.indexOf(piece) + 1, 0, rest)
  }

  /** For each piece, the version up to which it may be delivered. */
  #horizons(): readonly number[] {
    const horizons: number[] = this.#all.map(({ upTo }) => upTo)
    const holdBack = ({ at, by }: { at: number; by: number }): void => {
      const { splitVersion } = this.#all[Math.max(at, by)]!
      if (horizons[by]! < splitVersion) horizons[at] = Math.min(horizons[at]!, horizons[by]!)
    }
    for (let at = 1; at < horizons.length; at++) holdBack({ at, by: at - 1 })
    for (let at = horizons.length - 2; at >= 0; at--) holdBack({ at, by: at + 1 })
    return horizons
  }

  /** The oldest commands that fit, at least one if there is any. */
  #next({ changesMax, bytesMax }: BatchSize, horizons: readonly number[]): { batch: Placed[]; isFull: boolean } {
    const ready: Placed[] = []
    for (const [at, { changes }] of this.#all.entries()) {
      const upTo = Math.min(horizons[at]!, changes[changesMax]?.version ?? LAST_VERSION)
      for (const change of changes) {
        if (change.version > upTo) break
        ready.push({ change, at })
      }
    }
    ready.sort((a, b) => a.change.version - b.change.version)
    let whole = 0
    let bytes = 0
    for (const [count, placed] of ready.entries()) {
      if (count > 0 && !this.#isOneCommand(ready[count - 1]!, placed)) whole = count
      bytes += bytesOfChange(placed.change)
      if (whole > 0 && (count >= changesMax || bytes > bytesMax)) return { batch: ready.slice(0, whole), isFull: true }
    }
    return { batch: ready, isFull: ready.length >= changesMax || bytes >= bytesMax }
  }

  /** Commands of different ranges may have the same version. */
  #isOneCommand(first: Placed, second: Placed): boolean {
    const { version } = first.change
    if (version !== second.change.version) return false
    return this.#all.slice(first.at + 1, second.at + 1).every(({ splitVersion }) => version <= splitVersion)
  }
}

function pieceOf({ start, after }: Mark, end: Key): Piece {
  return { start, end, after, upTo: after, changes: [], bytes: 0, splitVersion: LAST_VERSION }
}

function append(piece: Piece, changes: readonly StoredChange[]): void {
  for (const change of changes) piece.changes.push(change)
  piece.bytes += bytesOfChanges(changes)
}
