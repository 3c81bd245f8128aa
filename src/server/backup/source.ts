import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock } from '../../common/base/ports.js'
import { maxVersion, nextVersion, versionMs } from '../../common/base/version.js'
import type { CoreCallOptions, ClientCore } from '../../client/core.js'
import { storedSpan } from '../../client/scans/spans.js'
import { PIN_RENEWALS } from '../../client/scans/span-scanner.js'
import { inParallel } from './parallel.js'

const RANGES_AT_ONCE = 32
const ALL_KEYS = storedSpan({ keyType: 'all' })

export interface KeySpan {
  readonly start: Key
  readonly end: Key
}

/** The cluster that is backed up. */
export interface Source {
  readonly core: Pick<ClientCore, 'ready' | 'routes' | 'scanPage' | 'changesPage'>
  /** For each request. */
  readonly call: CoreCallOptions
  readonly clock: Clock
  readonly limits: Pick<Limits, 'historyRetentionMs' | 'readPinMs' | 'changesBytesMax' | 'changesWaitMs' | 'scanRowsMax'>
  policy(): Promise<string>
}

/** A version at or below which nothing will be written any more, and the ranges at about that time. */
export interface Moment {
  readonly version: Version
  readonly ranges: readonly KeySpan[]
}

/**
 * The version is above `above`, not below the cluster's time, and not below the clock of any range as its leader has it:
 * so it includes every write that was acknowledged before the call. Then each range's log is made to reach it.
 */
export async function closeMoment(source: Source, above: Version): Promise<Moment> {
  const { routes } = await source.core.routes(source.call)
  const hinted = spansFrom(routes.map(({ descriptor }) => descriptor.span.start))
  const now = await touch(source, ALL_KEYS, null, { weak: { kind: 'stale', maxStaleMs: 0 } })
  const clocks = await touchAll(source, hinted, null, {})
  const version = clocks.reduce(
    (most, page) => maxVersion(most, page.version),
    maxVersion(now.version, nextVersion(above)),
  )
  const closed = await touchAll(source, hinted, version, { weak: { kind: 'follower' } })
  return { version, ranges: spansFrom(closed.map(({ range }) => range.start)) }
}

/** Runs `action` while all ranges keep their history from `from` on. They do so for a while anyway (decision 0023). */
export async function holding<T>(source: Source, moment: Moment, from: Version, action: () => Promise<T>): Promise<T> {
  const { clock, limits } = source
  const ended = new AbortController()
  const call = { signal: ended.signal, timeout: limits.readPinMs / PIN_RENEWALS }
  // One range that does not answer must not cost the others their history.
  const holdOne = (span: KeySpan) => touchAll(source, [span], from, call).then(ignore, ignore)
  const hold = async () => {
    await inParallel(moment.ranges, RANGES_AT_ONCE, holdOne)
    if (!ended.signal.aborted) cancel = clock.setTimer(limits.readPinMs / PIN_RENEWALS, () => void hold())
  }
  const ageMs = versionMs(moment.version) - versionMs(from)
  let cancel = clock.setTimer(Math.max(0, limits.historyRetentionMs / 2 - ageMs), () => void hold())
  try {
    return await action()
  } finally {
    ended.abort()
    cancel()
  }
}

/** It was deleted, or its only copy is damaged. */
export function isHistoryGone(error: unknown): boolean {
  return error instanceof HoldfastError && ['COMPACTED', 'DATA_LOSS'].includes(error.code)
}

/** Reads one key of each range. The spans may have been split since. */
async function touchAll(source: Source, spans: readonly KeySpan[], at: Version | null, how: CoreCallOptions) {
  const pages: Awaited<ReturnType<typeof touch>>[] = []
  await inParallel(spans, RANGES_AT_ONCE, async ({ start, end }) => {
    for (let from = start; from < end; ) {
      const page = await touch(source, { start: from, end }, at, how)
      pages.push(page)
      from = page.range.end ?? end
    }
  })
  return pages
}

function touch({ core, call }: Source, span: KeySpan, at: Version | null, how: CoreCallOptions) {
  return core.scanPage({ ...span, at, reverse: false, keysOnly: true, limit: 1 }, { ...call, ...how })
}

/** All keys of users, divided at these. */
function spansFrom(cuts: readonly Key[]): KeySpan[] {
  const inner = [...new Set(cuts)].filter((cut) => ALL_KEYS.start < cut && cut < ALL_KEYS.end).sort()
  return [ALL_KEYS.start, ...inner].map((start, at) => ({ start, end: inner[at] ?? ALL_KEYS.end }))
}

function ignore(): void {}
