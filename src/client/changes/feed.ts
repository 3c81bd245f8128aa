import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import { maxVersion } from '../../common/base/version.js'
import type { CoreCallOptions } from '../calls/call.js'
import { PIN_RENEWALS } from '../scans/span-scanner.js'
import { decodeCursor, encodeCursor, type FrontierEntry, type WatchPosition } from './cursor.js'
import { ChangePoller } from './poller.js'
import type { FeedDeps, FeedRequest, StoredBatch } from './ports.js'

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

  async *batches(): AsyncGenerator<StoredBatch, void, undefined> {
    const first = await this.#begin()
    yield* this.#snapshot(first)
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
    if (typeof from === 'object') return this.#resume(decodeCursor(from.cursor))
    const { cluster } = await this.#deps.ready(this.#call)
    const frontier = await this.#pinRanges(null, this.#call)
    if (from === 'now') return { cluster, frontier, end, snapshotFrom: null }
    // A snapshot reads all ranges at one version, the highest that any of them has reached.
    const at = frontier.map(({ after }) => after).reduce(maxVersion)
    // A range that is behind could still assign a version at or below `at` to a write, which the watch would miss. A
    // follower read at `at` prevents that, by advancing the range's clock.
    if (frontier.length > 1) await this.#pinRanges(at, { ...this.#call, weak: { kind: 'follower' } })
    return { cluster, frontier: [{ start, after: at }], end, snapshotFrom: start }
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
  async #pinRanges(at: Version | null, call: CoreCallOptions): Promise<readonly FrontierEntry[]> {
    const { end } = this.#options
    const frontier: FrontierEntry[] = []
    let start: Key = this.#options.start
    while (start < end) {
      const page = await this.#deps.scanPage({ start, end, at, reverse: false, keysOnly: true, limit: 1 }, call)
      frontier.push({ start, after: page.version })
      start = page.range.end ?? end
    }
    return frontier
  }

  async *#snapshot(position: WatchPosition): AsyncGenerator<StoredBatch, void, undefined> {
    const { clock, limits, scanPage } = this.#deps
    const { end, keysOnly, changesMax, bytesMax } = this.#options
    const at = position.frontier[0]!.after
    const size = { limit: Math.min(changesMax, limits.scanRowsMax), bytesMax: Math.min(bytesMax, limits.scanBytesMax) }
    let pinnedAtMs = clock.monotonicMs()
    let start = position.snapshotFrom
    while (start !== null) {
      // Renew the pins on all ranges, including those already scanned. Their changes since `at` are fetched only after
      // the snapshot, and must not be garbage-collected meanwhile.
      if (clock.monotonicMs() - pinnedAtMs >= limits.readPinMs / PIN_RENEWALS) {
        await this.#pinRanges(at, this.#call).catch(rethrowWithHint)
        pinnedAtMs = clock.monotonicMs()
      }
      const page = await scanPage({ start, end, at, reverse: false, keysOnly, ...size }, this.#call).catch(
        rethrowWithHint,
      )
      start = page.resume
      if (page.rows.length === 0) continue
      yield { changes: page.rows, cursor: encodeCursor({ ...position, snapshotFrom: start }), snapshot: true }
    }
  }
}

function rethrowWithHint(error: unknown): never {
  if (!(error instanceof HoldfastError) || error.code !== 'COMPACTED') throw error
  throw new HoldfastError(error.code, `${error.message}; start again with a snapshot`, { cause: error })
}
