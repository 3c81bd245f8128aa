import type { Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key, Version } from '../../common/base/ids.js'
import { contains, difference, isValid, mergeSpans } from '../../common/base/span.js'
import { versionMs } from '../../common/base/version.js'
import { isOverdue, type Row } from '../../common/protocol/rows.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { countRows } from '../scans/count.js'
import { advancing, probeRanges, renewPins } from '../scans/ranges.js'
import { type RowScan, scanRows } from '../scans/scan.js'
import { PIN_RENEWALS } from '../scans/span-scanner.js'
import { RowReader } from './row-reader.js'
import type { SnapshotHandle } from './types.js'

interface SnapshotRequest {
  readonly spans: readonly Span[]
  /** The spans that stay readable until the snapshot is closed, by default all. A scan pins its own unread part. */
  readonly pinned?: readonly Span[]
  readonly call: CoreCallOptions
}

/**
 * Implements `Holdfast.openSnapshot`. Each range has its own clock, so opening a snapshot takes two rounds:
 *
 * 1. A linearizable read of every range raises the client's `seen` above all writes that were acknowledged before the
 *    call. That is the snapshot's version.
 * 2. A follower read at that version advances the clocks that are behind, so that later writes get higher versions.
 *
 * A transaction that is already prepared may still commit below the version. Reads wait for its locks.
 */
export async function openSnapshot(
  core: ClientCore,
  { spans, pinned, call }: SnapshotRequest,
): Promise<SnapshotHandle> {
  const merged = mergeSpans(spans.filter(isValid))
  const ranges = await probeRanges(core, { spans: merged, at: null }, call)
  const version = core.seen
  const behind = ranges.filter((range) => range.version < version)
  await probeRanges(core, { spans: behind, at: version }, advancing(call))
  return new SnapshotReader(core, { spans: merged, pinned: pinned ?? merged, version, call })
}

class SnapshotReader extends RowReader implements SnapshotHandle {
  readonly version: Version
  readonly #core: ClientCore
  readonly #spans: readonly Span[]
  readonly #pinned: readonly Span[]
  /** The snapshot leaves out the rows that had expired at its version, and keeps all others. */
  readonly #expiredByMs: number
  readonly #call: CoreCallOptions
  readonly #ended = new AbortController()
  #lastReadAtMs: number

  constructor(core: ClientCore, options: Required<SnapshotRequest> & { readonly version: Version }) {
    super()
    this.#core = core
    this.version = options.version
    this.#spans = options.spans
    this.#pinned = options.pinned
    this.#expiredByMs = versionMs(options.version)
    this.#call = options.call
    this.#lastReadAtMs = core.clock.monotonicMs()
    // This rejects when the snapshot ends or the client closes.
    this.#keepPinned().catch(() => {})
  }

  async close(): Promise<void> {
    this.#ended.abort()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected override async getRows(keys: readonly Key[]): Promise<readonly (Row | null)[]> {
    this.#beforeRead(keys.find((key) => !this.#spans.some((span) => contains(span, key))))
    const rows = await this.#core.get(keys, { ...this.#call, at: this.version })
    return rows.map((row) => (row !== null && isOverdue(row, this.#expiredByMs) ? null : row))
  }

  protected override async *scanRows(scan: RowScan): AsyncIterable<readonly Row[]> {
    for await (const rows of scanRows(this.#core, this.#begin(scan), this.#call)) {
      yield rows
      this.#beforeRead()
    }
  }

  protected override countRows(scan: RowScan): Promise<number> {
    return countRows(this.#core, this.#begin(scan), this.#call)
  }

  #begin(scan: RowScan): RowScan {
    this.#beforeRead(isValid(scan) ? difference(scan, this.#spans)[0]?.start : undefined)
    return { ...scan, at: this.version, expiredByMs: this.#expiredByMs }
  }

  /** `outside` is a key of the read that the snapshot does not cover. */
  #beforeRead(outside?: Key): void {
    if (this.#ended.signal.aborted) {
      throw new HoldfastError(
        'INVALID_ARGUMENT',
        'the snapshot has ended; await all its reads inside the callback, or before close()',
      )
    }
    if (outside !== undefined) {
      const message = `${formatKey(outside)} is outside the snapshot; add it to the spans passed to snapshot()`
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    this.#lastReadAtMs = this.#core.clock.monotonicMs()
  }

  /**
   * Protects the version from garbage collection by reading every range periodically. This stops after a long pause, so
   * that a forgotten snapshot cannot block GC. A failed renewal is ignored, because reads report its effect.
   */
  async #keepPinned(): Promise<void> {
    const core = this.#core
    const { signal } = this.#ended
    const intervalMs = core.limits.readPinMs / PIN_RENEWALS
    for (;;) {
      await core.sleep(intervalMs, signal)
      if (core.limits.exceeds('scanPauseMsMax', core.clock.monotonicMs() - this.#lastReadAtMs)) return
      await renewPins(core, { spans: this.#pinned, at: this.version }, { signal, timeout: intervalMs })
    }
  }
}
