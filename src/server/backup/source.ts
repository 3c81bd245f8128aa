import { probeHistory, type SpanHistory } from '../../client/changes/history.js'
import type { ClientCore, CoreCallOptions } from '../../client/core.js'
import { PIN_RENEWALS } from '../../client/scans/span-scanner.js'
import { storedSpan } from '../../client/scans/spans.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock } from '../../common/base/ports.js'
import { maxVersion, nextVersion, versionMs } from '../../common/base/version.js'
import { inParallel } from './parallel.js'

const RANGE_CONCURRENCY = 32
/** A version that is at most this far ahead of the clocks counts as the time of its backup. */
const LEAD_MS_MAX = 2_000
const ALL_KEYS = storedSpan({ keyType: 'all' })

export interface KeySpan {
  readonly start: Key
  readonly end: Key
}

/** The cluster that is backed up. */
export interface BackupSource {
  readonly core: Pick<ClientCore, 'ready' | 'routes' | 'scanPage' | 'changesPage' | 'status'>
  /** The options of every request. Without a timeout, a page may take as long as it makes progress. */
  readonly call: CoreCallOptions
  readonly clock: Clock
  readonly limits: Pick<
    Limits,
    'historyRetentionMs' | 'readPinMs' | 'changesBytesMax' | 'changesWaitMs' | 'scanRowsMax'
  >
  /** Returns the cluster's users and roles as JSON. */
  policy(): Promise<string>
}

/**
 * The version (MVCC timestamp) that a backup reads at, and the ranges and their histories at about that time. The version is
 * closed, like a closed timestamp in CockroachDB: nothing can be written at or below it any more.
 */
export interface PointInTime {
  readonly version: Version
  readonly ranges: readonly SpanHistory[]
  /** The wall time just after the version was closed, or null if the version itself tells that time. */
  readonly wallMs: number | null
}

/**
 * Chooses the version of a backup, and closes it on every range. Each range has its own clock, so this takes two
 * rounds:
 *
 * 1. Read the cluster's time and the clock of every range's leader, and take the maximum, which must also exceed
 *   `above`. This version covers all writes acknowledged before the call.
 * 2. Read from every range at that version. The read makes the range's clock advance to it, so all later writes get
 *   higher versions.
 */
export async function closePointInTime(source: BackupSource, above: Version): Promise<PointInTime> {
  const { routes } = await source.core.routes(source.call)
  const routedSpans = spansFrom(routes.map(({ descriptor }) => descriptor.span.start))
  // A read that allows no staleness returns a version close to the present, even if the range has been idle.
  const now = await probe(source, ALL_KEYS, null, { weak: { kind: 'stale', maxStaleMs: 0 } })
  const clocks = await probeRanges(source, routedSpans, null, {})
  const version = clocks.reduce(
    (highest, page) => maxVersion(highest, page.version),
    maxVersion(now.version, nextVersion(above)),
  )
  await probeRanges(source, routedSpans, version, { weak: { kind: 'follower' } })
  const wallMs = await readWallTime(source, version)
  const ranges: SpanHistory[] = []
  await inParallel(routedSpans, RANGE_CONCURRENCY, async (span) => {
    ranges.push(...(await probeHistory(source.core, { ...span, after: version }, source.call)))
  })
  return { version, wallMs, ranges: ranges.sort((a, b) => (a.start < b.start ? -1 : 1)) }
}

/** Returns the time if `version` is ahead of it. The nodes must confirm that, because this machine's clock may be slow. */
async function readWallTime({ core, call, clock }: BackupSource, version: Version): Promise<number | null> {
  const isAheadOf = (ms: number) => versionMs(version) - ms > LEAD_MS_MAX
  const ownMs = Math.ceil(clock.wallMs())
  if (!isAheadOf(ownMs)) return null
  const { nodes } = await core.status(call)
  const medians = nodes.flatMap(({ clocks }) => clocks?.medianMs ?? [])
  const wallMs = Math.max(ownMs, ...medians)
  return medians.length > 0 && isAheadOf(wallMs) ? wallMs : null
}

/**
 * Checks that the cluster still has the history that these ranges were read from.
 *
 * @throws HoldfastError DATA_LOSS if it has lost that history, or COMPACTED if it is too old to tell.
 */
export function verifyHistory({ core, call }: BackupSource, ranges: readonly SpanHistory[]): Promise<void> {
  return inParallel(ranges, RANGE_CONCURRENCY, async (range) => {
    await probeHistory(core, { ...range, after: range.history.version }, call)
  })
}

/**
 * Runs `action` while protecting the history of all ranges, from version `from` on, against MVCC garbage collection. A
 * read pins its version for a short time, so every range is read periodically. The reads begin only when half of the
 * normal retention has passed (decision 0056).
 */
export async function withPinnedHistory<T>(
  source: BackupSource,
  point: PointInTime,
  from: Version,
  action: () => Promise<T>,
): Promise<T> {
  const { clock, limits } = source
  const ended = new AbortController()
  const call = { signal: ended.signal, timeout: limits.readPinMs / PIN_RENEWALS }
  // Ignore errors, so that one unavailable range does not prevent the other pins from being renewed.
  const pinRange = (span: KeySpan) => probeRanges(source, [span], from, call).then(ignore, ignore)
  const renewPins = async () => {
    await inParallel(point.ranges, RANGE_CONCURRENCY, pinRange)
    if (!ended.signal.aborted) cancel = clock.setTimer(limits.readPinMs / PIN_RENEWALS, () => void renewPins())
  }
  const ageMs = versionMs(point.version) - versionMs(from)
  let cancel = clock.setTimer(Math.max(0, limits.historyRetentionMs / 2 - ageMs), () => void renewPins())
  try {
    return await action()
  } finally {
    ended.abort()
    cancel()
  }
}

/** Whether an error means that the history was garbage-collected or rolled back, or that its only copy is corrupt. */
export function isHistoryCompacted(error: unknown): boolean {
  return error instanceof HoldfastError && ['COMPACTED', 'DATA_LOSS'].includes(error.code)
}

/** Reads one key from every range that overlaps the spans. A span covers several ranges if it has split. */
async function probeRanges(
  source: BackupSource,
  spans: readonly KeySpan[],
  at: Version | null,
  options: CoreCallOptions,
) {
  const pages: Awaited<ReturnType<typeof probe>>[] = []
  await inParallel(spans, RANGE_CONCURRENCY, async ({ start, end }) => {
    for (let from = start; from < end;) {
      const page = await probe(source, { start: from, end }, at, options)
      pages.push(page)
      from = page.range.end ?? end
    }
  })
  return pages
}

function probe({ core, call }: BackupSource, span: KeySpan, at: Version | null, options: CoreCallOptions) {
  return core.scanPage({ ...span, at, reverse: false, keysOnly: true, limit: 1 }, { ...call, ...options })
}

/** Divides the user key space into spans at the given keys. */
function spansFrom(splitKeys: readonly Key[]): KeySpan[] {
  const inner = [...new Set(splitKeys)].filter((key) => ALL_KEYS.start < key && key < ALL_KEYS.end).sort()
  return [ALL_KEYS.start, ...inner].map((start, at) => ({ start, end: inner[at] ?? ALL_KEYS.end }))
}

function ignore(): void {}
