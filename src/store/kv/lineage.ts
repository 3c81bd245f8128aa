import type { RangeId } from '../../common/base/ids.js'
import type { Ancestor, Lineage, RangeMetadata } from './types.js'

// A range's lineage is the chain of ranges that it was split from: its parent, that range's parent, and so on.
//
// A range's change log lists, for each applied Raft entry, the keys that it wrote and the outcomes of its requests. A
// split does not copy that log. If range 7 is split off range 3 at version 100, then range 7 finds its history up to
// 100 in the change log of range 3, and its lineage starts with `{ range: 3, to: 100 }`.
//
// That history is needed until two thresholds have passed it: the expiry threshold, below which request outcomes are
// forgotten, and the MVCC GC threshold.

type Thresholds = Pick<RangeMetadata, 'expiryThreshold' | 'gcThreshold'>

/** Whether an ancestor's change log is no longer needed, because the split is older than both thresholds. */
export function isObsoleteAncestor({ to }: Ancestor, { expiryThreshold, gcThreshold }: Thresholds): boolean {
  return to < expiryThreshold && to < gcThreshold
}

/** The ancestors whose change logs the range still needs, oldest first. */
export function neededAncestors({
  lineage,
  ...thresholds
}: Thresholds & Pick<RangeMetadata, 'lineage'>): readonly Ancestor[] {
  const ancestors: Ancestor[] = []
  for (
    let ancestor = lineage;
    ancestor !== null && !isObsoleteAncestor(ancestor, thresholds);
    ancestor = ancestor.before
  )
    ancestors.push(ancestor)
  return ancestors.reverse()
}

export function withoutObsoleteAncestors(bookkeeping: RangeMetadata): RangeMetadata {
  const lineage = neededAncestors(bookkeeping).reduce<Lineage | null>(
    (before, { range, to }) => ({ range, to, before }),
    null,
  )
  return { ...bookkeeping, lineage }
}

/** The ids of the ranges whose change logs this range needs: its own, then its ancestors'. */
export function neededChangeLogs(bookkeeping: RangeMetadata): readonly RangeId[] {
  return [bookkeeping.descriptor.range, ...neededAncestors(bookkeeping).map(({ range }) => range)]
}

/** Whether a range with this lineage was split off from `range`, directly or through other ranges. */
export function descendsFrom(lineage: Lineage | null, range: RangeId): boolean {
  for (let ancestor = lineage; ancestor !== null; ancestor = ancestor.before) if (ancestor.range === range) return true
  return false
}
