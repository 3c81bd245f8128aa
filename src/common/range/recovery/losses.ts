import type { PossibleLoss } from '../../base/recovery.js'
import { compareEnds, difference, isBefore } from '../../base/span.js'

/**
 * Operations on lists of `PossibleLoss`, each of which is a span whose writes after some version may be lost. All lists
 * are sorted by key and free of overlaps, so two can be compared in one pass.
 */

/** Whether every write that `losses` reports as possibly lost is also reported by `known`. */
export function coversLosses(known: readonly PossibleLoss[], losses: readonly PossibleLoss[]): boolean {
  return without(losses, known).length === 0
}

/** Merges two lists, keeping for each key the loss that starts at the older version. `known` wins ties. */
export function mergeLosses<T extends PossibleLoss>(known: readonly T[], losses: readonly T[]): readonly T[] {
  const worse = without(losses, known)
  return [...without(known, worse), ...worse].sort((a, b) => compareEnds(a.span.start, b.span.start))
}

/** Returns the parts of `losses` that `others` does not cover from the same or an older version. */
function without<T extends PossibleLoss>(losses: readonly T[], others: readonly PossibleLoss[]): readonly T[] {
  let first = 0
  return losses.flatMap((loss) => {
    while (first < others.length && !isBefore(loss.span.start, others[first]!.span.end)) first++
    // The pieces of the span that are not covered so far. `others` is sorted, so only the last piece can overlap the
    // next of them.
    const left = [loss.span]
    for (let index = first; index < others.length && isBefore(others[index]!.span.start, loss.span.end); index++) {
      if (others[index]!.after <= loss.after) left.push(...difference(left.pop()!, [others[index]!.span]))
    }
    return left.map((span) => ({ ...loss, span }))
  })
}
