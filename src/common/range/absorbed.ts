import type { Descriptor } from '../base/descriptor.js'
import { contains } from '../base/span.js'
import { RangeMap } from './range-map.js'

/** What a descriptor said about a range at some time. */
export type KnownRange = Pick<Descriptor, 'range' | 'span' | 'generation'>

/**
 * Whether `other` proves that a range no longer exists, because a merge has absorbed it. A range keeps its start key for
 * life, so that is the case if another range has owned that key since a later merge.
 */
export function isAbsorbedBy({ range, span, generation }: KnownRange, other: Descriptor): boolean {
  const { lastMerge } = other
  if (lastMerge === undefined || other.range === range) return false
  return lastMerge.generation > generation && contains(other.span, span.start)
}

/** Leaves out the ranges that another of the descriptors shows to be absorbed. */
export function withoutAbsorbed(descriptors: readonly Descriptor[]): Descriptor[] {
  const merged = new RangeMap<Descriptor>((descriptor) => descriptor)
  for (const descriptor of descriptors) if (descriptor.lastMerge !== undefined) merged.insert(descriptor)
  return descriptors.filter((descriptor) => {
    const owner = merged.find(descriptor.span.start)
    return owner === null || !isAbsorbedBy(descriptor, owner)
  })
}
