import type { RangeId } from '../../common/base/ids.js'
import type { Bookkeeping, Lineage, LineagePiece } from './types.js'

type Floors = Pick<Bookkeeping, 'sessionFloor' | 'collectionFloor'>

/** Whether this piece of a journal is obsolete: it ends below both floors. */
export function isPassed({ to }: LineagePiece, { sessionFloor, collectionFloor }: Floors): boolean {
  return to < sessionFloor && to < collectionFloor
}

/** The pieces of other ranges' journals that a range still needs, oldest first. */
export function pastOf({ lineage, ...floors }: Floors & Pick<Bookkeeping, 'lineage'>): readonly LineagePiece[] {
  const pieces: LineagePiece[] = []
  for (let piece = lineage; piece !== null && !isPassed(piece, floors); piece = piece.before) pieces.push(piece)
  return pieces.reverse()
}

/** The bookkeeping without obsolete pieces of its lineage. */
export function withoutPassed(bookkeeping: Bookkeeping): Bookkeeping {
  const lineage = pastOf(bookkeeping).reduce<Lineage | null>((before, { range, to }) => ({ range, to, before }), null)
  return { ...bookkeeping, lineage }
}

/** The ranges whose journals are needed to rebuild a range's sessions, its own first. */
export function journalsOf(bookkeeping: Bookkeeping): readonly RangeId[] {
  return [bookkeeping.descriptor.range, ...pastOf(bookkeeping).map(({ range }) => range)]
}

/** Whether a range with this lineage was split off from `range`, directly or through other ranges. */
export function comesFrom(lineage: Lineage | null, range: RangeId): boolean {
  for (let piece = lineage; piece !== null; piece = piece.before) if (piece.range === range) return true
  return false
}
