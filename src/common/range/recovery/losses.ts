import type { PossibleLoss } from '../../base/recovery.js'
import { compareEnds, difference, isBefore } from '../../base/span.js'

/** All lists here are in key order and without overlaps, so one pass compares two of them. */

/** Whether `known` names every write that `losses` names. */
export function coversLosses(known: readonly PossibleLoss[], losses: readonly PossibleLoss[]): boolean {
  return without(losses, known).length === 0
}

/** For each key the loss that reaches further back; of equal ones the known one. */
export function mergeLosses<T extends PossibleLoss>(known: readonly T[], losses: readonly T[]): readonly T[] {
  const worse = without(losses, known)
  return [...without(known, worse), ...worse].sort((a, b) => compareEnds(a.span.start, b.span.start))
}

/** The parts of `losses` for which none of `others` reaches as far back. */
function without<T extends PossibleLoss>(losses: readonly T[], others: readonly PossibleLoss[]): readonly T[] {
  let first = 0
  return losses.flatMap((loss) => {
    while (first < others.length && !isBefore(loss.span.start, others[first]!.span.end)) first++
    const left = [loss.span]
    for (let at = first; at < others.length && isBefore(others[at]!.span.start, loss.span.end); at++) {
      if (others[at]!.after <= loss.after) left.push(...difference(left.pop()!, [others[at]!.span]))
    }
    return left.map((span) => ({ ...loss, span }))
  })
}
