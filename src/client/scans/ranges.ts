import type { Span } from '../../common/base/descriptor.js'
import { NO_VERSION, type Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { compareEnds, difference, intersection, mergeSpans } from '../../common/base/span.js'
import { maxVersion } from '../../common/base/version.js'
import type { CoreCallOptions } from '../calls/call.js'
import type { Page, PageRequest } from './pages.js'

const CONCURRENT_RANGES_MAX = 64

/** The parts of `ClientCore` that are needed to visit the ranges of a span. */
export interface RangeSource {
  readonly limits: Limits
  divide(span: Span): Span[]
  rangesOf(span: Span, call: CoreCallOptions): Promise<Span[]>
  scanPage(page: PageRequest, call: CoreCallOptions): Promise<Page>
}

/** The part of a span that lies in one range, and the version at which it was read. */
export interface ProbedRange extends Span {
  readonly version: Version
}

/**
 * How many ranges one call may ask at once. Only one request is certain to be admitted, so the others must fit into the
 * client's queue. Otherwise a call could fail with OVERLOADED because of its own requests, however often it is repeated.
 */
export function concurrencyOf({ limits }: Pick<RangeSource, 'limits'>): number {
  return Math.min(CONCURRENT_RANGES_MAX, limits.clientRequestsInFlightMax, limits.clientRequestsWaitingMax + 1)
}

/** Calls `visit` for several ranges at a time, and returns the results in order. Stops at the first failure. */
export async function mapRanges<Range, Result>(
  source: Pick<RangeSource, 'limits'>,
  ranges: readonly Range[],
  visit: (range: Range) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  const width = concurrencyOf(source)
  for (let from = 0; from < ranges.length; from += width)
    results.push(...(await Promise.all(ranges.slice(from, from + width).map(visit))))
  return results
}

/** Reads one key from every range in the spans, at version `at` or the latest. Returns the ranges in key order. */
export async function probeRanges(
  source: RangeSource,
  { spans, at }: { readonly spans: readonly Span[]; readonly at: Version | null },
  call: CoreCallOptions,
): Promise<ProbedRange[]> {
  const probed: ProbedRange[] = []
  const pending = spans.flatMap((span) => source.divide(span))
  const probe = async (span: Span): Promise<void> => {
    const { range, version } = await source.scanPage({ ...span, at, reverse: false, keysOnly: true, limit: 1 }, call)
    probed.push({ ...intersection(span, range)!, version })
    // Something is left if the route was unknown or the range has split.
    for (const rest of difference(span, [range])) pending.push(...source.divide(rest))
  }
  while (pending.length > 0) await mapRanges(source, pending.splice(0), probe)
  return probed.sort((a, b) => compareEnds(a.start, b.start))
}

/**
 * Makes a read at a version wait until its range has reached that version, so that later writes get higher ones. Only
 * follower reads do so. It does not wait for this client's open writes, because it cannot see them.
 */
export function advancing(call: CoreCallOptions): CoreCallOptions {
  return { ...call, weak: { kind: 'follower', prefersLeader: true }, orderedAfter: 0 }
}

/** Returns the highest version at which the ranges were read, once all of them have reached it. */
export async function advanceToHighest(
  source: RangeSource,
  ranges: readonly ProbedRange[],
  call: CoreCallOptions,
): Promise<Version> {
  const at = ranges.map(({ version }) => version).reduce(maxVersion, NO_VERSION)
  const spans = mergeSpans(ranges.filter(({ version }) => version < at))
  await probeRanges(source, { spans, at }, advancing(call))
  return at
}

/** Protects a version from garbage collection in every range of the spans. One that fails does not keep others from it. */
export async function renewPins(
  source: RangeSource,
  { spans, at }: { readonly spans: readonly Span[]; readonly at: Version },
  call: CoreCallOptions,
): Promise<void> {
  const ranges = spans.flatMap((span) => source.divide(span))
  await mapRanges(source, ranges, (span) => probeRanges(source, { spans: [span], at }, call).catch(() => {}))
}
