import type { Span } from '../../common/base/descriptor.js'
import type { Key } from '../../common/base/ids.js'
import { compareEnds, contains } from '../../common/base/span.js'
import { type Condition, type SpanCondition, spanOfCondition } from '../../common/protocol/conditions.js'
import type { WriteBody } from '../../common/protocol/write.js'
import type { Write } from '../../common/protocol/writes.js'
import type { CachedRoute, RouteCache } from './route-cache.js'

/** A span condition as the client keeps it. `keys` are the rows that it counts, so that it can be cut after a split. */
export interface ScanCondition extends SpanCondition {
  readonly keys: readonly Key[]
}

/** The operations of a batch that go to one range, in their original order. */
export interface WritePart {
  readonly route: CachedRoute
  readonly conditions: Condition[]
  readonly writes: Write[]
}

export function isWithin({ conditions, writes }: WriteBody, range: Span): boolean {
  for (const { key } of writes) if (!contains(range, key)) return false
  for (const condition of conditions) {
    if (!contains(range, condition.key)) return false
    if (condition.kind === 'span' && compareEnds(condition.end, range.end) > 0) return false
  }
  return true
}

/**
 * Returns the write whose range is the home range of a batch. That range takes no locks, so it should have the busiest
 * key. That is usually a counter, if there is one.
 */
export function homeWriteOf(writes: readonly Write[]): Write | undefined {
  return writes.find(({ kind }) => kind === 'increment') ?? writes[0]
}

/**
 * Divides a batch into one part per range, beginning with the home range. If a key has no cached route,
 * returns that key as `unknown`, so that the caller can look it up first.
 */
export function writePartsOf(
  body: WriteBody,
  routes: RouteCache,
): { readonly parts: readonly WritePart[] } | { readonly unknown: Key } {
  const parts = new Map<CachedRoute, WritePart>()
  const partFor = (key: Key): WritePart | null => {
    const route = routes.find(key)
    if (route === null) return null
    return parts.getOrInsertComputed(route, () => ({ route, conditions: [], writes: [] }))
  }
  const home = homeWriteOf(body.writes)
  if (home !== undefined) partFor(home.key)
  for (const write of body.writes) {
    const part = partFor(write.key)
    if (part === null) return { unknown: write.key }
    part.writes.push(write)
  }
  for (const condition of body.conditions.flatMap((each) => cutAtRanges(each, routes))) {
    const part = partFor(condition.key)
    if (part === null) return { unknown: condition.key }
    part.conditions.push(condition)
  }
  return { parts: [...parts.values()] }
}

function cutAtRanges(condition: Condition, routes: RouteCache): readonly Condition[] {
  if (condition.kind !== 'span') return [condition]
  return routes.divide(spanOfCondition(condition)).map((span): ScanCondition => {
    const keys = (condition as ScanCondition).keys.filter((key) => contains(span, key))
    return { ...condition, key: span.start, end: span.end, count: keys.length, keys }
  })
}
