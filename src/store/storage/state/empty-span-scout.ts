import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import type { StateStore } from '../types.js'
import { nextKey } from './empty-spans.js'

/** Older samples are dropped. A scan from a newer one usually covers them. */
const PENDING_SCANS_MAX = 256
/** The fractional parts of its multiples are evenly spread, and have no period. */
const GOLDEN_RATIO = 1.618033988749895

interface PendingScan {
  readonly storage: StorageId
  readonly span: Span
  readonly reverse: boolean
}

/**
 * Fills `EmptySpans` before a client's scan has to. It samples the deleted keys, and scans from each sample in both
 * directions up to the nearest live row. So a replica also knows the spans that nobody has read there: those of a bulk
 * delete or of expired keys, and those of a queue for which it has been a follower.
 *
 * It is not told of blind deletes. Few scans pass those keys, and reading them all would cost as much as deleting them.
 */
export class EmptySpanScout {
  readonly #state: Pick<StateStore, 'scan'>
  readonly #limits: Limits
  #pending: PendingScan[] = []
  #isScanning = false
  #samples = 0
  #deletesUntilSample: number

  constructor(state: Pick<StateStore, 'scan'>, limits: Limits) {
    this.#state = state
    this.#limits = limits
    this.#deletesUntilSample = limits.deletesPerEmptySpanScan
  }

  /** Call this once the tombstone is queued for LevelDB, so that a scan waits for it. */
  onDelete(storage: StorageId, key: Key): void {
    this.#deletesUntilSample--
    if (this.#deletesUntilSample > 0) return
    this.#limits.hit('deletesPerEmptySpanScan')
    this.#samples++
    // With a fixed interval, only one of several queues that are consumed in turn might ever be sampled.
    this.#deletesUntilSample = 2 * this.#limits.deletesPerEmptySpanScan * ((this.#samples * GOLDEN_RATIO) % 1)
    this.#pending.push(
      { storage, span: { start: '' as Key, end: nextKey(key) }, reverse: true },
      { storage, span: { start: key, end: null }, reverse: false },
    )
    if (this.#pending.length > PENDING_SCANS_MAX) this.#pending.splice(0, 2)
    if (!this.#isScanning) this.#scanNext()
  }

  onDropped(storage: StorageId): void {
    this.#pending = this.#pending.filter((scan) => scan.storage !== storage)
  }

  #scanNext(): void {
    const scan = this.#pending.shift()
    this.#isScanning = scan !== undefined
    if (scan === undefined) return
    this.#state.scan({ ...scan, at: LAST_VERSION, limit: 1, bytesMax: 1, keysOnly: true }, (rows, next) => {
      if (rows?.length === 0 && next !== null) {
        const span = scan.reverse ? { start: scan.span.start, end: next } : { start: next, end: scan.span.end }
        this.#pending.push({ ...scan, span })
      }
      this.#scanNext()
    })
  }
}
