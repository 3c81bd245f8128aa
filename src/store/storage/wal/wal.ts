import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { LogReader } from '../../raft/types.js'
import type { WalItem, Wal, NodeRecord, RecoveredRange } from '../types.js'
import { admit } from './batch-builder.js'
import { Carrier } from './compactor.js'
import { BatchEncoder, type EncodedBatch } from './encode.js'
import { ANY_REACH, BATCH_BYTES_MIN, BLOCK_BYTES, RECORD_HEADER_BYTES, ROW_BYTES, roundUp } from './layout.js'
import type { LogContents } from './contents.js'
import { RangeReader } from './reader.js'
import type { LogRecord } from './records.js'
import { type Recovery, recover } from './recover.js'
import { failure, type WalOptions, type Segment, type Segments } from './segments.js'

/**
 * Opens the node's log in the directory `log/`, and creates an empty one if there is none. When this resolves, the
 * whole log was read, checked and made durable.
 *
 * Throws WalDataLossError, with file and offset, if data was lost and it is unknown which; HoldfastError INTERNAL if the log
 * can't be written. Afterwards every failure to write, sync or read is `fatal`.
 */
export async function openWal(options: WalOptions): Promise<Wal> {
  return new SegmentedLog(options, await recover(options))
}

/** A segment is at least this many times as large as its head. */
const HEAD_SHARE = 4

class SegmentedLog implements Wal {
  readonly recovered: ReadonlyMap<RangeId, RecoveredRange>
  readonly #options: WalOptions
  readonly #contents: LogContents
  readonly #segments: Segments
  readonly #encoder = new BatchEncoder()
  readonly #carrier: Carrier
  #number: number
  #at: number
  /** Size limit of the next batch, as stored in the last one. */
  #bytesMax: number
  #appendedBytes = 0
  /** Size of the head of the newest segment. */
  #headBytes = 0
  #isOpen = true
  /** Null: no append is in progress. */
  #appendingSinceMs: number | null = null

  constructor(options: WalOptions, { contents, segments, nextNumber, nextAt, reach }: Recovery) {
    this.#options = options
    this.#contents = contents
    this.#segments = segments
    this.#number = nextNumber
    this.#at = nextAt
    this.#bytesMax = 2 ** reach
    this.recovered = contents.recovered()
    for (const [range, { hasLostData }] of this.recovered) {
      const what =
        'the log may have lost votes or acknowledged writes of this replica: it stays silent until its range replaces it'
      if (hasLostData) options.logger.log('error', what, { range })
    }
    this.#carrier = new Carrier({
      contents,
      segmentBytes: options.limits.walSegmentBytes,
      read: (range, bounds) => this.reader(range).entries({ ...bounds, bytesMax: Number.MAX_SAFE_INTEGER }),
    })
    this.#free()
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#contents.tombstones
  }

  get vacated(): Wal['vacated'] {
    return this.#contents.vacated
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

  get oldestUnsyncedMs(): number {
    const since = this.#appendingSinceMs
    return since === null ? 0 : this.#options.clock.monotonicMs() - since
  }

  get lastBatch(): number {
    return this.#number - 1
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
      'an append to a log that is closed or still busy with another',
    )
    const admitted = admit(items, this.#contents)
    this.#appendingSinceMs = this.#options.clock.monotonicMs()
    this.#put([...this.#carried(admitted), ...admitted], () => {
      this.#appendingSinceMs = null
      done()
    })
  }

  #put(records: readonly LogRecord[], done: () => void): void {
    const batch = this.#encoder.encode(records)
    const { current } = this.#segments
    if (this.#at + batch.length > current.bytes) return this.#roll(records, done)
    if (batch.length > this.#bytesMax) return this.#announce(batch.length, () => this.#put(records, done))
    this.#write(current, batch, { done })
  }

  /**
   * Writes an empty batch which allows the next one to be larger. There is always room for it: a batch that leaves no
   * room for another one sets no limit.
   */
  #announce(bytes: number, done: () => void): void {
    this.#options.limits.hit('walLookaheadBytes')
    this.#write(this.#segments.current, this.#encoder.encode([]), { next: bytes, done })
  }

  reader(range: RangeId): LogReader {
    return new RangeReader(range, this.#contents, this.#segments, this.#options)
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#contents.configurations(range)
  }

  corruptIndexes(range: RangeId): readonly LogIndex[] {
    return this.#contents.damaged(range)
  }

  async close(): Promise<void> {
    assert(this.#appendingSinceMs === null, 'a log is closed while it appends')
    this.#isOpen = false
    await this.#segments.close()
  }

  /** Nothing is copied when the disk is full. */
  #carried(added: readonly LogRecord[]): LogRecord[] {
    const { isFull, oldest, current, writtenBytes } = this.#segments
    if (isFull) return []
    return this.#carrier.take({ oldest: oldest.sequence, current: current.sequence, writtenBytes }, added)
  }

  /**
   * Starts a new segment. Its first batch repeats everything that older segments must not be kept for, and is synced
   * together with the new records.
   */
  #roll(records: readonly LogRecord[], done: () => void): void {
    const head = this.#contents.head(records)
    this.#headBytes = head.reduce((sum, record) => sum + ROW_BYTES * 2 + RECORD_HEADER_BYTES + record.length, 0)
    const batch = this.#encoder.encode([...head, ...records])
    if (batch.length > this.#bytesMax) return this.#announce(batch.length, () => this.#roll(records, done))
    this.#segments.advance(batch.length, (segment) => {
      this.#at = 0
      this.#write(segment, batch, { done })
    })
  }

  /** `next`: size of the following batch, as far as it is known. */
  #write(segment: Segment, batch: EncodedBatch, { next = 0, done }: { next?: number; done: () => void }): void {
    const at = this.#at
    const reach = this.#reachBehind(batch, segment, next)
    const place = { number: this.#number, segment: segment.sequence, offset: at, segmentBytes: segment.bytes, reach }
    segment.file.writeAndSync({ bytes: this.#encoder.seal(batch, place), at }, (error) => {
      if (error !== null) this.#options.fatal(failure(`cannot write the log ${segment.path}`, error), error)
      this.#bytesMax = 2 ** reach
      this.#written(segment, batch, at)
      done()
    })
  }

  /** Allows the next batch to be twice as large as this one, so that a series of large batches needs no announcements. */
  #reachBehind({ length }: EncodedBatch, segment: Segment, next: number): number {
    if (this.#at + length + BATCH_BYTES_MIN > segment.bytes) return ANY_REACH
    return Math.ceil(Math.log2(Math.max(this.#options.limits.walLookaheadBytes, 2 * length, next)))
  }

  /** The effects of a batch become visible only now: until it is synced, the log on disk may still be the old one. */
  #written(segment: Segment, { records, offsets, length }: EncodedBatch, at: number): void {
    for (const [position, record] of records.entries()) {
      const place = { segment: segment.sequence, offset: at + offsets[position]! }
      this.#contents.apply(record, record.body, place)
    }
    this.#number += 1
    this.#at = at + length
    this.#appendedBytes += length
    this.#free()
    this.#segments.prepareNext(this.#nextSegmentBytes)
  }

  /** With very many ranges the head is large. This limits its share of what is written. */
  get #nextSegmentBytes(): number {
    return Math.max(this.#options.limits.walSegmentBytes, roundUp(this.#headBytes * HEAD_SHARE, BLOCK_BYTES))
  }

  #free(): void {
    this.#segments.maybeFree((sequence) => this.#contents.liveEntries(sequence) > 0)
  }
}
