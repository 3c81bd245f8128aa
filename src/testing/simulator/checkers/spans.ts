import type { Descriptor } from '../../../common/base/descriptor.js'

/** Describes a gap or an overlap between the spans, or returns null if they partition the key space. */
export function findGapOrOverlap(descriptors: readonly Descriptor[]): string | null {
  const sorted = [...descriptors].sort((a, b) => (a.span.start < b.span.start ? -1 : 1))
  const [first] = sorted
  if (first === undefined || first.span.start !== '') return 'no range covers the start of the key space'
  for (const [index, { range, span }] of sorted.entries()) {
    const next = sorted[index + 1]
    if (next === undefined) return span.end === null ? null : `no range follows range ${range}`
    if (span.end === null || span.end > next.span.start) return `ranges ${range} and ${next.range} overlap`
    if (span.end < next.span.start) return `no range between ranges ${range} and ${next.range}`
  }
  return null
}

/**
 * Describes an overlap between two spans, or returns null if there is none. A range that has merged may overlap replicas
 * that are behind or ahead of it.
 */
export function findOverlap(descriptors: readonly Descriptor[]): string | null {
  const unmerged = descriptors.filter(({ lastMerge }) => lastMerge === undefined)
  const sorted = unmerged.sort((a, b) => (a.span.start < b.span.start ? -1 : 1))
  for (const [index, { range, span }] of sorted.entries()) {
    const next = sorted[index + 1]
    if (next !== undefined && (span.end === null || span.end > next.span.start)) {
      return `ranges ${range} and ${next.range} overlap`
    }
  }
  return null
}
