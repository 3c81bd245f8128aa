import type { Span } from '../../../common/base/descriptor.js'
import type { Key } from '../../../common/base/ids.js'
import { isBefore, keySpan, mergeSpans } from '../../../common/base/span.js'
import { spanOfCondition } from '../../../common/protocol/conditions.js'
import type { WriteBody } from '../../../common/protocol/write.js'

/** The keys that a request or a prepared transaction writes and reads. Each list is sorted and free of overlaps. */
export interface Footprint {
  readonly writes: readonly Span[]
  readonly reads: readonly Span[]
}

export function spansOfKeys(items: readonly { readonly key: Key }[]): readonly Span[] {
  return mergeSpans(items.map(({ key }) => keySpan(key)))
}

export function footprintOf({ writes, conditions }: Pick<WriteBody, 'writes' | 'conditions'>): Footprint {
  return { writes: spansOfKeys(writes), reads: mergeSpans(conditions.map(spanOfCondition)) }
}

/** Whether one side writes a key that the other reads or writes. */
export function conflicts(a: Footprint, b: Footprint): boolean {
  return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || anyOverlap(a.reads, b.writes)
}

/** Whether two sorted lists of spans share a key. The cost is logarithmic in the length of the longer one. */
export function anyOverlap(a: readonly Span[], b: readonly Span[]): boolean {
  if (a.length > b.length) return anyOverlap(b, a)
  for (const { start, end } of a) {
    let low = 0
    for (let high = b.length; low < high;) {
      const middle = (low + high) >>> 1
      if (isBefore(start, b[middle]!.end)) high = middle
      else low = middle + 1
    }
    if (low < b.length && isBefore(b[low]!.start, end)) return true
  }
  return false
}
