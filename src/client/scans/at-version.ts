/**
 * Reads at a fixed version, without delaying writers. A linearizable scan, and therefore opening a snapshot, waits for
 * all locks in its span, and new prepares queue behind it. These reads wait only for older locks, and nothing queues
 * behind them.
 */
import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import { contains, difference, keySpan } from '../../common/base/span.js'
import type { Row } from '../../common/protocol/rows.js'
import { HoldfastClient } from '../holdfast.js'
import type { Holdfast } from '../types.js'
import { countRows } from './count.js'
import { mapRanges, renewPins } from './ranges.js'
import { type RowScan, scanRows } from './scan.js'
import { type SpanOptions, storedSpan } from './spans.js'

/** A follower read advances the clock of its range to the client's `seen`, so no later write can get a lower version. */
const FOLLOWER = { weak: { kind: 'follower' } } as const

/**
 * Returns a version at or above that of every acknowledged write whose home range overlaps the span. It sends one
 * request to each such range, and reads no rows.
 */
export async function latestVersionOf(db: Holdfast, span: SpanOptions): Promise<Version> {
  const core = HoldfastClient.coreOf(db)!
  const pending = core.divide(storedSpan(span))
  const probe = async (piece: Span): Promise<void> => {
    // A range often begins at a key that exists, and may have many versions.
    const unused = `${piece.start}\0` as Key
    const key = contains(piece, unused) ? unused : piece.start
    const { range } = await core.scanPage({ ...keySpan(key), reverse: false, keysOnly: true, limit: 1 })
    // Something is left if the route was unknown or the range has split.
    for (const rest of difference(piece, [range])) pending.push(...core.divide(rest))
  }
  while (pending.length > 0) await mapRanges(core, pending.splice(0), probe)
  return core.seen
}

/** Returns the highest version that the client knows. After a read, it is what `latestVersionOf` that span would return. */
export function seenVersionOf(db: Holdfast): Version {
  return HoldfastClient.coreOf(db)!.seen
}

/** Yields the rows of a span of stored keys as of a version, in pages. It visits only the ranges that it needs. */
export function scanAtVersion(
  db: Holdfast,
  scan: Span & Pick<RowScan, 'reverse' | 'limit'>,
  at: Version,
): AsyncIterable<readonly Row[]> {
  const core = HoldfastClient.coreOf(db)!
  core.see(at)
  return scanRows(core, { ...scan, keysOnly: false, at }, FOLLOWER)
}

export function countAtVersion(db: Holdfast, { start, end }: Span, at: Version): Promise<number> {
  const core = HoldfastClient.coreOf(db)!
  core.see(at)
  return countRows(core, { start, end, reverse: false, keysOnly: true, at }, FOLLOWER)
}

/** Protects a version from garbage collection in all ranges of the spans, for `readPinMs`. */
export function pinVersion(db: Holdfast, spans: readonly Span[], at: Version): Promise<void> {
  const core = HoldfastClient.coreOf(db)!
  core.see(at)
  return renewPins(core, { spans, at }, FOLLOWER)
}
