import type { RangeId } from '../../common/base/ids.js'
import type { Bookkeeping, Lineage, Ancestor } from './types.js'

type Thresholds = Pick<Bookkeeping, 'expiryThreshold' | 'gcThreshold'>

/** Whether this piece of a journal is obsolete: it ends below both floors. */
export function isObsoleteAncestor({ to }: Ancestor, { expiryThreshold, gcThreshold }: Thresholds): boolean {
  return to < expiryThreshold && to < gcThreshold
}

/** The pieces of other ranges' journals that a range still needs, oldest first. */
export function neededAncestors({ lineage, ...thresholds }: Thresholds & Pick<Bookkeeping, 'lineage'>): readonly Ancestor[] {
  const ancestors: Ancestor[] = []
  for (let ancestor = lineage; ancestor !== null && !isObsoleteAncestor(ancestor, thresholds); ancestor = ancestor.before) ancestors.push(ancestor)
  return ancestors.reverse()
}

/** The bookkeeping without obsolete pieces of its lineage. */
export function withoutObsoleteAncestors(bookkeeping: Bookkeeping): Bookkeeping {
  const lineage = neededAncestors(bookkeeping).reduce<Lineage | null>((before, { range, to }) => ({ range, to, before }), null)
  return { ...bookkeeping, lineage }
}

/** The ranges whose journals are needed to rebuild a range's sessions, its own first. */
export function neededChangeLogs(bookkeeping: Bookkeeping): readonly RangeId[] {
  return [bookkeeping.descriptor.range, ...neededAncestors(bookkeeping).map(({ range }) => range)]
}

/** Whether a range with this lineage was split off from `range`, directly or through other ranges. */
export function descendsFrom(lineage: Lineage | null, range: RangeId): boolean {
  for (let ancestor = lineage; ancestor !== null; ancestor = ancestor.before) if (ancestor.range === range) return true
  return false
}
