import type { Span } from './descriptor.js'
import type { Key } from './ids.js'

/** Whether `key` is in the half-open span. An `end` of null sorts after every key. */

export function contains(span: Span, key: Key): boolean {
  return span.start <= key && (span.end === null || key < span.end)
}

/** The span that holds only `key`. */
export function keySpan(key: Key): Span {
  return { start: key, end: `${key}\0` as Key }
}

/** Whether the span can contain a key: an empty or reversed span is not valid. */
export function isValid(span: Span): boolean {
  return span.end === null || span.start < span.end
}

/** Whether two spans share a key. Both must be valid. */
export function overlaps(a: Span, b: Span): boolean {
  return isBefore(a.start, b.end) && isBefore(b.start, a.end)
}

/** Whether every key of `inner` is in `outer`. */
export function covers(outer: Span, inner: Span): boolean {
  return outer.start <= inner.start && compareEnds(inner.end, outer.end) <= 0
}

/** Comparator for `end` keys; null sorts last. */
export function compareEnds(a: Key | null, b: Key | null): number {
  if (a === b) return 0
  if (a === null) return 1
  if (b === null) return -1
  return a < b ? -1 : 1
}

/** The part that both spans cover, or null. Both must be valid. */
export function intersection(a: Span, b: Span): Span | null {
  if (!overlaps(a, b)) return null
  return { start: a.start > b.start ? a.start : b.start, end: compareEnds(a.end, b.end) < 0 ? a.end : b.end }
}

/** Returns the union of valid spans as a sorted list of as few spans as possible. */
export function mergeSpans(spans: readonly Span[]): readonly Span[] {
  const result: Span[] = []
  for (const span of spans.toSorted((a, b) => compareEnds(a.start, b.start))) {
    const last = result.at(-1)
    if (last === undefined || compareEnds(last.end, span.start) < 0) result.push(span)
    else if (compareEnds(last.end, span.end) < 0) result[result.length - 1] = { start: last.start, end: span.end }
  }
  return result
}

/** The parts of `span` that none of `others` covers. All must be valid. */
export function difference(span: Span, others: readonly Span[]): readonly Span[] {
  return others.reduce<readonly Span[]>((left, other) => left.flatMap((each) => subtract(each, other)), [span])
}

function subtract(span: Span, other: Span): readonly Span[] {
  if (!overlaps(span, other)) return [span]
  const before = { start: span.start, end: other.start }
  const after = other.end === null ? [] : [{ start: other.end, end: span.end }]
  return [before, ...after].filter(isValid)
}

/** Whether a key lies before an `end`. */
export function isBefore(key: Key, end: Key | null): boolean {
  return end === null || key < end
}

/** The lowest key after all keys with `prefix`. It always exists, because the keyspace bytes in front are not 0xff. */
export function prefixEnd(prefix: Key): Key | null {
  for (let length = prefix.length; length > 0; length--) {
    const last = prefix.charCodeAt(length - 1)
    if (last < 0xff) return (prefix.slice(0, length - 1) + String.fromCharCode(last + 1)) as Key
  }
  return null
}

export function commonPrefixLength(a: string, b: string): number {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return length
}
