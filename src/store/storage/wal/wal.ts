import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { LogReader } from '../../raft/types.js'
import type { NodeRecord, RecoveredRange, Wal, WalItem } from '../types.js'
import { buildRecords } from './batch-builder.js'
import { WalCompactor } from './compactor.js'
import type { WalContents } from './contents.js'
import { BatchEncoder, type EncodedWalBatch } from './encode.js'
import { BATCH_BYTES_MIN, BLOCK_BYTES, RECORD_HEADER_BYTES, ROW_BYTES, roundUp, UNLIMITED_SIZE_LOG2 } from './layout.js'
import { RangeReader } from './reader.js'
import type { WalRecord } from './records.js'
import { recoverWal, type WalRecovery } from './recover.js'
import { failureMessage, type Segment, type WalOptions, type WalSegments } from './segments.js'

/**
 * Opens the node's write-ahead log in `wal/`, creating an empty one if necessary. By the time this resolves, the whole
 * WAL has been read, verified and made durable. From then on, any failed write, sync or read calls `fatal`.
 *
 * @throws WalDataLossError if data was lost and the affected ranges cannot be identified.
 * @throws INTERNAL if the WAL cannot be written.
 */
export async function openWal(options: WalOptions): Promise<Wal> {
  return new SegmentedWal(options, await recoverWal(options))
}

/** A segment is at least this many times the size of its preamble (see `#roll`). */
const SEGMENT_TO_PREAMBLE_RATIO = 4

/**
 * Implements `Wal` on a series of preallocated segment files. Each append writes and syncs a batch (see layout.ts),
 * updates the in-memory index, and deletes the oldest segments if they no longer hold live entries.
 */
class SegmentedWal implements Wal {
  readonly recovered: ReadonlyMap<RangeId, RecoveredRange>
  readonly #options: WalOptions
  readonly #contents: WalContents
  readonly #segments: WalSegments
  readonly #encoder = new BatchEncoder()
  readonly #compactor: WalCompactor
  #nextBatchNumber: number
  /** Where the next batch goes in the current segment. */
  #offset: number
  /** The size limit for the next batch, as declared in the header of the previous one. */
  #nextBatchBytesMax: number
  #appendedBytes = 0
  /** The size of the newest segment's preamble. */
  #preambleBytes = 0
  #isSegmentEnded = false
  #isOpen = true
  #isWriting = false
  /** Set while `close` waits for a write. */
  #onLastWrite: (() => void) | null = null
  /** Null if no append is in progress. */
  #appendingSinceMs: number | null = null

  constructor(options: WalOptions, { contents, segments, nextBatchNumber, nextOffset, nextSizeLog2 }: WalRecovery) {
    this.#options = options
    this.#contents = contents
    this.#segments = segments
    this.#nextBatchNumber = nextBatchNumber
    this.#offset = nextOffset
    this.#nextBatchBytesMax = 2 ** nextSizeLog2
    this.recovered = contents.recovered()
    for (const [range, { hasLostData }] of this.recovered) {
      const problem =
        'the WAL may have lost votes or acknowledged writes of this replica: it stays inactive until its range replaces it'
      if (hasLostData) options.logger.log('error', problem, { range })
    }
    this.#compactor = new WalCompactor({
      contents,
      segmentBytes: options.limits.walSegmentBytes,
      read: (range, bounds) => this.reader(range).entries({ ...bounds, bytesMax: Number.MAX_SAFE_INTEGER }),
    })
    this.#deleteUnusedSegments()
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#contents.tombstones
  }

  get vacated(): Wal['vacated'] {
    return this.#contents.vacated
  }

  get merges(): Wal['merges'] {
    return this.#contents.merges
  }

  get node(): NodeRecord {
    return this.#contents.node
  }

  get isFull(): boolean {
    return this.#segments.isFull
  }

  whenSpaceAvailable(action: () => void): void {
    this.#segments.whenSpaceAvailable(action)
  }

  whenBlocked(action: () => void): void {
    this.#segments.whenBlocked(action)
  }

  get oldestUnsyncedMs(): number {
    const since = this.#appendingSinceMs
    return since === null ? 0 : this.#options.clock.monotonicMs() - since
  }

  get lastBatch(): number {
    return this.#nextBatchNumber - 1
  }

  get appendedBytes(): number {
    return this.#appendedBytes
  }

  get diskBytes(): number {
    return this.#segments.diskBytes
  }

  append(items: readonly WalItem[], done: () => void): void {
    assert(
      this.#isOpen && this.#appendingSinceMs === null,
      'cannot append: the WAL is closed or another append is in progress',
    )
    const records = buildRecords(items, this.#contents)
    this.#appendingSinceMs = this.#options.clock.monotonicMs()
    this.#appendRecords([...this.#compactedRecords(records), ...records], () => {
      this.#appendingSinceMs = null
      done()
    })
  }

  endSegment(): void {
    this.#isSegmentEnded = true
  }

  #appendRecords(records: readonly WalRecord[], done: () => void): void {
    const batch = this.#encoder.encode(records)
    const { current } = this.#segments
    // Without space for the next segment, this one must last as long as it can.
    const isEnded = this.#isSegmentEnded && !this.isFull
    if (isEnded || this.#offset + batch.length > current.bytes) return this.#roll(records, done)
    if (batch.length > this.#nextBatchBytesMax)
      return this.#raiseSizeLimit(batch.length, () => this.#appendRecords(records, done))
    this.#write(current, batch, { done })
  }

  /**
   * Makes room for an unusually large batch. Each batch header declares a size limit for the next batch, so that
   * recovery knows how far to look for a torn write. This writes an empty batch that declares a higher limit.
   *
   * The empty batch always fits into the segment. If the previous batch had left no room for it, that batch would have
   * declared no limit (see `#sizeLimitAfter`).
   */
  #raiseSizeLimit(bytes: number, done: () => void): void {
    this.#options.limits.hit('walLookaheadBytes')
    this.#write(this.#segments.current, this.#encoder.encode([]), { nextBytes: bytes, done })
  }

  reader(range: RangeId): LogReader {
    return new RangeReader(range, this.#contents, this.#segments, this.#options)
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#contents.configurations(range)
  }

  corruptIndexes(range: RangeId): readonly LogIndex[] {
    return this.#contents.corruptIndexes(range)
  }

  async close(): Promise<void> {
    this.#isOpen = false
    if (this.#isWriting) {
      await new Promise<void>((resolve) => {
        this.#onLastWrite = resolve
      })
    }
    await this.#segments.close()
  }

  /** Returns the entries that compaction adds to this batch. Compaction pauses while the disk is full. */
  #compactedRecords(added: readonly WalRecord[]): WalRecord[] {
    const { isFull, oldest, current, writtenBytes } = this.#segments
    if (isFull) return []
    return this.#compactor.nextRecords({ oldest: oldest.sequence, current: current.sequence, writtenBytes }, added)
  }

  /**
   * Starts a new segment. Its first batch begins with a preamble that repeats all live records except entries, so that
   * only entries can keep an older segment alive. The preamble is synced together with the new records.
   */
  #roll(records: readonly WalRecord[], done: () => void): void {
    const preamble = this.#contents.preamble(records)
    this.#preambleBytes = preamble.reduce((sum, record) => sum + ROW_BYTES * 2 + RECORD_HEADER_BYTES + record.length, 0)
    const batch = this.#encoder.encode([...preamble, ...records])
    if (batch.length > this.#nextBatchBytesMax)
      return this.#raiseSizeLimit(batch.length, () => this.#roll(records, done))
    this.#segments.advance(batch.length, (segment) => {
      this.#offset = 0
      this.#isSegmentEnded = false
      this.#write(segment, batch, { done })
    })
  }

  /** `nextBytes` is the size of the following batch, if known. */
  #write(
    segment: Segment,
    batch: EncodedWalBatch,
    { nextBytes = 0, done }: { nextBytes?: number; done: () => void },
  ): void {
    const at = this.#offset
    const nextSizeLog2 = this.#sizeLimitAfter(batch, segment, nextBytes)
    const location = {
      number: this.#nextBatchNumber,
      segment: segment.sequence,
      offset: at,
      segmentBytes: segment.bytes,
      nextSizeLog2,
    }
    this.#isWriting = true
    segment.file.writeAndSync({ bytes: this.#encoder.seal(batch, location), at }, (error) => {
      if (error !== null)
        this.#options.fatal(failureMessage(`cannot write the WAL segment ${segment.path}`, error), error)
      this.#isWriting = false
      if (!this.#isOpen) return this.#onLastWrite?.()
      this.#nextBatchBytesMax = 2 ** nextSizeLog2
      this.#onSynced(segment, batch, at)
      done()
    })
  }

  /**
   * Returns log2 of the size limit that this batch declares for the next one. The limit is at least twice this batch's
   * size, so that a run of large batches needs no `#raiseSizeLimit`.
   */
  #sizeLimitAfter({ length }: EncodedWalBatch, segment: Segment, nextBytes: number): number {
    if (this.#offset + length + BATCH_BYTES_MIN > segment.bytes) return UNLIMITED_SIZE_LOG2
    return Math.ceil(Math.log2(Math.max(this.#options.limits.walLookaheadBytes, 2 * length, nextBytes)))
  }

  /**
   * Applies a batch to the in-memory index. This must wait for the sync, because until then the batch may not be on
   * disk.
   */
  #onSynced(segment: Segment, { records, offsets, length }: EncodedWalBatch, offset: number): void {
    for (const [position, record] of records.entries()) {
      const location = { segment: segment.sequence, offset: offset + offsets[position]! }
      this.#contents.apply(record, record.body, location)
    }
    this.#nextBatchNumber += 1
    this.#offset = offset + length
    this.#appendedBytes += length
    this.#deleteUnusedSegments()
    this.#segments.prepareNext(this.#nextSegmentBytes)
  }

  /** With many ranges the preamble is large, so segments grow to keep its overhead bounded. */
  get #nextSegmentBytes(): number {
    return Math.max(
      this.#options.limits.walSegmentBytes,
      roundUp(this.#preambleBytes * SEGMENT_TO_PREAMBLE_RATIO, BLOCK_BYTES),
    )
  }

  #deleteUnusedSegments(): void {
    this.#segments.deleteUnused((sequence) => this.#contents.liveEntries(sequence) > 0)
  }
}
