import type { RangeId } from '../../common/base/ids.js'
import type { Ancestor, Bookkeeping, Lineage } from './types.js'

type Thresholds = Pick<Bookkeeping, 'expiryThreshold' | 'gcThreshold'>

/** Whether an ancestor's change log is no longer needed, because the split is older than both thresholds. */
export function isObsoleteAncestor({ to }: Ancestor, { expiryThreshold, gcThreshold }: Thresholds): boolean {
  return to < expiryThreshold && to < gcThreshold
}

/** The ancestors whose change logs the range still needs, oldest first. */
export function neededAncestors({
  lineage,
  ...thresholds
}: Thresholds & Pick<Bookkeeping, 'lineage'>): readonly Ancestor[] {
  const ancestors: Ancestor[] = []
  for (
    let ancestor = lineage;
    ancestor !== null && !isObsoleteAncestor(ancestor, thresholds);
    ancestor = ancestor.before
  )
    ancestors.push(ancestor)
  return ancestors.reverse()
}

export function withoutObsoleteAncestors(bookkeeping: Bookkeeping): Bookkeeping {
  const lineage = neededAncestors(bookkeeping).reduce<Lineage | null>(
    (before, { range, to }) => ({ range, to, before }),
    null,
  )
  return { ...bookkeeping, lineage }
}

/** The ids of the ranges whose change logs this range needs: its own, then its ancestors'. */
export function neededChangeLogs(bookkeeping: Bookkeeping): readonly RangeId[] {
  return [bookkeeping.descriptor.range, ...neededAncestors(bookkeeping).map(({ range }) => range)]
}

/** Whether a range with this lineage was split off from `range`, directly or through other ranges. */
export function descendsFrom(lineage: Lineage | null, range: RangeId): boolean {
  for (let ancestor = lineage; ancestor !== null; ancestor = ancestor.before) if (ancestor.range === range) return true
  return false
}
