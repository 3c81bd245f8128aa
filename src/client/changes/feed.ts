import { awaitedLater } from '../../common/base/awaited-later.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import { intersection } from '../../common/base/span.js'
import { maxVersion, versionMs } from '../../common/base/version.js'
import { isOverdue } from '../../common/protocol/rows.js'
import type { CoreCallOptions } from '../calls/call.js'
import { mapRanges, probeRanges } from '../scans/ranges.js'
import { readAheadOf } from '../scans/read-ahead.js'
import { PIN_RENEWALS } from '../scans/span-scanner.js'
import { decodeCursor, encodeCursor, type FrontierEntry, type WatchPosition } from './cursor.js'
import { expectRangeStart, probeHistory } from './history.js'
import { ChangePoller } from './poller.js'
import type { FeedDeps, FeedRequest, StoredBatch } from './ports.js'

/** A span within one range, and a version that the range has reached. */
interface RangeVersion {
  readonly start: Key
  readonly end: Key
  readonly after: Version
}

/**
 * The change feed behind one call of `watch()`. It finds the starting position, scans the existing rows if a snapshot
 * was requested, and then polls the ranges for changes. Its position is a frontier: for each part of the span, the
 * version (MVCC timestamp) up to which changes have been delivered.
 */
export class ChangeFeed {
  readonly #deps: FeedDeps
  readonly #options: FeedRequest
  readonly #call: CoreCallOptions

  constructor(deps: FeedDeps, request: FeedRequest, { timeout = deps.limits.timeoutMsMax, signal }: CoreCallOptions) {
    this.#deps = deps
    this.#options = request
    this.#call = { timeout, signal }
  }

  /** A watch from now asks for its position at once. Any other sends nothing before its first batch is requested. */
  batches(): AsyncGenerator<StoredBatch, void, undefined> {
    return this.#batchesFrom(this.#options.from === 'now' ? awaitedLater(this.#begin()) : null)
  }

  async *#batchesFrom(position: Promise<WatchPosition> | null): AsyncGenerator<StoredBatch, void, undefined> {
    const first = await (position ?? this.#begin())
    if (typeof this.#options.from === 'object') await this.#verifySnapshot(first)
    yield* this.#snapshot(first)
    await this.#verifySnapshot(first)
    const from = { ...first, snapshotFrom: null }
    // An empty batch marks the end of the snapshot, if any, and gives the caller a cursor before the first change.
    yield { changes: [], cursor: encodeCursor(from), snapshot: false }
    const poller = new ChangePoller(this.#deps, this.#options, { from, call: this.#call })
    try {
      for (;;) {
        const changes = await poller.next()
        yield { changes, cursor: encodeCursor({ ...from, frontier: poller.frontier }), snapshot: false }
      }
    } finally {
      poller.close()
    }
  }

  async #begin(): Promise<WatchPosition> {
    const { start, end, from } = this.#options
    if (start >= end)
      throw new HoldfastError('INVALID_ARGUMENT', 'the span has no keys; expected a start below its end')
    return this.#deps.opening.run(async () => {
      if (typeof from === 'object')
        return 'cursor' in from ? this.#resume(decodeCursor(from.cursor)) : this.#locateAt(from.after)
      return from === 'snapshot' ? this.#locateSnapshot() : this.#locateNow()
    })
  }

  /** Finds the current version of each range. Until a range has answered, the client's calls on its keys wait. */
  async #locateNow(): Promise<WatchPosition> {
    const { start, end } = this.#options
    const release = this.#deps.holdCalls({ start, end })
    const scanPage: FeedDeps['scanPage'] = async (request, call) => {
      const page = await this.#deps.positionPage(request, call)
      release(intersection(request, page.range)!)
      return page
    }
    try {
      const { cluster } = await this.#deps.ready(this.#call)
      const ranges = await this.#pinRanges(null, this.#call, { ...this.#deps, scanPage })
      return { cluster, frontier: await this.#frontierOf(ranges), end, snapshotFrom: null }
    } finally {
      release({ start, end })
    }
  }

  async #locateSnapshot(): Promise<WatchPosition> {
    const { start, end } = this.#options
    const { cluster } = await this.#deps.ready(this.#call)
    const ranges = await this.#pinRanges(null, this.#call)
    // A snapshot reads all ranges at one version, the highest that any of them has reached.
    const at = ranges.map(({ after }) => after).reduce(maxVersion)
    // A range that is behind could still assign a version at or below `at` to a write, which the watch would miss. A
    // follower read at `at` prevents that, by advancing the range's clock.
    if (ranges.length > 1) await this.#pinRanges(at, { ...this.#call, weak: { kind: 'follower' } })
    const frontier = await this.#frontierOf(ranges.map((range) => ({ ...range, after: at })))
    return { cluster, frontier, end, snapshotFrom: start }
  }

  async #locateAt(after: Version): Promise<WatchPosition> {
    const { start, end } = this.#options
    const { cluster } = await this.#deps.ready(this.#call)
    return { cluster, frontier: await this.#frontierOf([{ start, end, after }]), end, snapshotFrom: null }
  }

  async #frontierOf(ranges: readonly RangeVersion[]): Promise<FrontierEntry[]> {
    const entries = await mapRanges(this.#deps, ranges, async (range) => {
      const found = await probeHistory(this.#deps, range, this.#call)
      return found.map(({ start, history }) => ({ start, after: range.after, history }))
    })
    return entries.flat()
  }

  /** Checks that a snapshot in progress still reads the history that it began with. Unlike polls, scans do not. */
  async #verifySnapshot({ frontier, end, snapshotFrom }: WatchPosition): Promise<void> {
    if (snapshotFrom === null) return
    const segments = frontier.map((entry, index) => ({ ...entry, end: frontier[index + 1]?.start ?? end }))
    await mapRanges(this.#deps, segments, async (segment) => {
      if (segment !== segments[0]) await expectRangeStart(this.#deps, segment, this.#call)
      await probeHistory(this.#deps, segment, this.#call)
    })
  }

  async #resume(position: WatchPosition): Promise<WatchPosition> {
    if (position.frontier[0]!.start !== this.#options.start || position.end !== this.#options.end) {
      const message = 'the cursor is for other keys; expected the same prefix or bounds as in the call that returned it'
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    const { cluster } = await this.#deps.ready(this.#call)
    if (position.cluster === cluster) return position
    const message = `the cursor is from cluster ${position.cluster}, and this is ${cluster}: start again with a snapshot`
    throw new HoldfastError('WRONG_CLUSTER', message)
  }

  /**
   * Reads one key from each range of the span at version `at` (null for the latest). A read pins its version, which
   * protects it from MVCC garbage collection for a while. Returns the version that each range was read at.
   */
  async #pinRanges(at: Version | null, call: CoreCallOptions, source = this.#deps): Promise<readonly RangeVersion[]> {
    const { start, end } = this.#options
    const ranges = await probeRanges(source, { spans: [{ start, end }], at }, call)
    return ranges.map((range) => ({ start: range.start, end: range.end ?? end, after: range.version }))
  }

  async *#snapshot(position: WatchPosition): AsyncGenerator<StoredBatch, void, undefined> {
    const { clock, limits } = this.#deps
    const { end, keysOnly, changesMax, bytesMax } = this.#options
    const at = position.frontier[0]!.after
    const size = { limit: Math.min(changesMax, limits.scanRowsMax), bytesMax: Math.min(bytesMax, limits.scanBytesMax) }
    const pages = readAheadOf(this.#deps, this.#call)
    let pinnedAtMs = clock.monotonicMs()
    let start = position.snapshotFrom
    while (start !== null) {
      // Renew the pins on all ranges, including those already scanned. Their changes since `at` are fetched only after
      // the snapshot, and must not be garbage-collected meanwhile.
      if (clock.monotonicMs() - pinnedAtMs >= limits.readPinMs / PIN_RENEWALS) {
        await this.#pinRanges(at, this.#call).catch(rethrowWithHint)
        pinnedAtMs = clock.monotonicMs()
      }
      const page = await pages.read({ start, end, at, reverse: false, keysOnly, ...size }).catch(rethrowWithHint)
      start = page.resume
      // The deletes of the rows that are left out still follow.
      const changes = page.rows.filter((row) => !isOverdue(row, versionMs(at)))
      if (changes.length === 0) continue
      yield { changes, cursor: encodeCursor({ ...position, snapshotFrom: start }), snapshot: true }
    }
  }
}

function rethrowWithHint(error: unknown): never {
  if (!(error instanceof HoldfastError) || error.code !== 'COMPACTED') throw error
  throw new HoldfastError(error.code, `${error.message}; start again with a snapshot`, { cause: error })
}
