import type { StorageId } from '../../../common/base/ids.js'
import { isBefore } from '../../../common/base/span.js'
import type { GapFill, GapFiller, StateDb, StateSlice } from '../types.js'
import { boundsOf, recordBounds } from './bounds.js'
import type { Collector } from './garbage-collector.js'
import type { Gaps } from './gaps.js'
import type { Ingest } from './ingest.js'
import { behind, recordKey, startOfStorage, versionOf } from './keys.js'

/**
 * Restores missing records. Some of them may have been collected here before, so they are written like journal records,
 * while no read is open (see Ingest). Until all is durable, the gaps remain on record, and a crash before that has no
 * effect but to begin anew.
 */
export class FillGaps implements GapFiller {
  readonly #db: Pick<StateDb, 'gaps' | 'markRepaired'>
  readonly #gaps: Gaps
  readonly #collector: Collector
  readonly #ingest: Ingest

  constructor(parts: { db: Pick<StateDb, 'gaps' | 'markRepaired'>; gaps: Gaps; collector: Collector; ingest: Ingest }) {
    this.#db = parts.db
    this.#gaps = parts.gaps
    this.#collector = parts.collector
    this.#ingest = parts.ingest
  }

  get isEmpty(): boolean {
    return this.#gaps.isEmpty
  }

  missing(pieces: readonly StateSlice[]): readonly StateSlice[] {
    return this.#gaps.within(pieces)
  }

  readablePrefix<Piece extends StateSlice>(piece: Piece): Piece | null {
    return this.missing([piece]).reduce<Piece | null>((rest, gap) => rest && before(rest, gap), piece)
  }

  lacksAll(storage: StorageId): boolean {
    const [start, end] = [startOfStorage(storage), startOfStorage(storage + 1)]
    return this.#db.gaps.some(({ from, to }) => Buffer.compare(from, start) <= 0 && Buffer.compare(to, end) >= 0)
  }

  fill({ storage, span, after, next, upTo, records }: GapFill, done: () => void): void {
    const lt = next === null ? recordBounds({ storage, span }).lt : behind(storage, next)
    const kept = new Set(records.map(({ key, version }) => nameOf(recordKey(storage, key, version))))
    const isKept = (key: Uint8Array): boolean => versionOf(key) > upTo || kept.has(nameOf(key))
    this.#collector.clear({ gte: behind(storage, after), lt }, isKept, () => {
      const batch = { records: records.map((record) => ({ storage, record })), changeLogs: [] }
      this.#ingest.write(batch, done, { alone: true })
    })
  }

  markFilled(pieces: readonly StateSlice[], needed: readonly StateSlice[]): void {
    this.#db.markRepaired({ filled: pieces.map(boundsOf), needed: needed.map(boundsOf) })
  }
}

/** The part of the piece before the gap, which begins within the whole piece. */
function before<Piece extends StateSlice>(piece: Piece, gap: StateSlice): Piece | null {
  if (piece.kind === 'changeLog' && gap.kind === 'changeLog') {
    if (gap.from <= piece.from) return null
    return gap.from < piece.to ? { ...piece, to: gap.from } : piece
  }
  if (piece.kind !== 'records' || gap.kind !== 'records') return piece
  const { start, end } = piece.span
  if (gap.span.start <= start) return null
  return isBefore(gap.span.start, end) ? { ...piece, span: { start, end: gap.span.start } } : piece
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}
