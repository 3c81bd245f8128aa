import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { HistoryDigest } from '../../common/protocol/changes.js'
import type { CoreCallOptions } from '../calls/call.js'
import type { FeedDeps } from './ports.js'

/** A poll that returns no changes. */
const PROBE = { kind: 'changes', bytesMax: 0, waitMs: 0, keysOnly: true, rotation: 0 } as const

/** A span within one range, and the history that the range had when it was read. */
export interface SpanHistory {
  readonly start: Key
  readonly end: Key
  readonly history: HistoryDigest
}

/**
 * Returns the current history of each range of a span, from replicas that have reached version `after`.
 *
 * @throws HoldfastError DATA_LOSS if `history` is given, and a range's history does not continue it.
 */
export async function probeHistory(
  core: Pick<FeedDeps, 'changesPage'>,
  { history = null, after, ...span }: { start: Key; end: Key; after: Version; history?: HistoryDigest | null },
  call: CoreCallOptions,
): Promise<SpanHistory[]> {
  const probe = { ...PROBE, after, history }
  const found: SpanHistory[] = []
  for (let { start } = span; start < span.end;) {
    const page = await core.changesPage({ ...probe, start, end: span.end }, call)
    found.push({ start, end: page.end, history: page.history })
    start = page.end
  }
  return found
}

/**
 * Checks that a range begins where an entry of a cursor does, or that a merge can have removed that boundary, in which
 * case `ChangeMerger` joins the entries. Otherwise a forged cursor could make a node run any number of polls for one
 * watch.
 */
export async function expectRangeStart(
  core: Pick<FeedDeps, 'scanPage' | 'changesPage'>,
  { start, end }: { start: Key; end: Key },
  call: CoreCallOptions,
): Promise<void> {
  const { range, version } = await core.scanPage({ start, end, reverse: false, keysOnly: true, limit: 1 }, call)
  if (range.start === start) return
  const { merged } = await core.changesPage({ ...PROBE, start, end, after: version, history: null }, call)
  if (merged !== undefined) return
  const problem =
    'the cursor refers to a range split that this cluster does not have, so it is modified or from a lost history'
  throw new HoldfastError('DATA_LOSS', `${problem}: start again with a snapshot`)
}
