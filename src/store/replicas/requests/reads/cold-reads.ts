import type { Limits } from '../../../../common/base/limits.js'
import type { StoredValue } from '../../../kv/types.js'
import type { KeyLookup, PreparedFetch, ScanCallback, StateStore } from '../../../storage/types.js'
import type { QueueUsage } from '../../base/queue-usage.js'

/**
 * The first batch is small because a few large values can fill a reply, and the remaining keys then need not be read.
 */
const FIRST_BATCH_KEYS = 4
/** Estimated bytes per waiting key besides the key itself. */
const KEY_OVERHEAD_BYTES = 256

type Page = Parameters<StateStore['scan']>[0]

interface DiskRead {
  /** How much the read counts towards `coldReadsInFlightMax`: one per key, or one for a scan page. */
  readonly weight: number
  start(): void
}

/**
 * The values of the first keys, as many as fit into a reply. The result is 'corrupt' if a value is corrupt on this
 * node, and 'lost' if it also has no other copy.
 */
export type ColdReadResult = readonly (StoredValue | null)[] | 'corrupt' | 'lost'

interface Fetch {
  readonly lookups: readonly KeyLookup[]
  /** Whether the client is still waiting for the reply. */
  isAwaited(): boolean
  done(found: ColdReadResult): void
}

/**
 * A batch of a request's keys. A disk read puts its result into the cache, which would be wrong if the key had been
 * written meanwhile. `prepareFetch` starts watching for such writes, so all batches are prepared when the request
 * arrives, even those that are read much later.
 */
interface KeyBatch {
  readonly weight: number
  readonly fetch: PreparedFetch
}

/** The progress of a fetch. */
interface FetchProgress extends Omit<Fetch, 'lookups'> {
  readonly found: (StoredValue | null)[]
  bytes: number
}

/**
 * Schedules the client reads that must go to disk. Requests are small but their results may be large, so there is one
 * limit for reads in progress and another for queued requests.
 */
export class ColdReads {
  readonly #state: Pick<StateStore, 'prepareFetch' | 'scan'>
  readonly #limits: Limits
  /** The most keys that one request reads concurrently, so that a large request cannot starve the others. */
  readonly #batchKeysMax: number
  readonly #waiting: DiskRead[] = []
  #keyBytes = 0
  #inFlight = 0

  constructor(state: Pick<StateStore, 'prepareFetch' | 'scan'>, limits: Limits) {
    this.#state = state
    this.#limits = limits
    this.#batchKeysMax = Math.ceil(limits.coldReadsInFlightMax / 2)
  }

  get waiting(): number {
    return this.#waiting.length
  }

  get queues(): readonly QueueUsage[] {
    const { coldReadKeyBytesMax, coldReadsInFlightMax } = this.#limits
    return [
      { name: 'cold read key bytes', length: this.#keyBytes, bound: coldReadKeyBytesMax },
      { name: 'cold reads in progress', length: this.#inFlight, bound: coldReadsInFlightMax },
    ]
  }

  /** Queues a point read of several keys. Returns false if the queue is full. */
  fetch({ lookups, isAwaited, done }: Fetch): boolean {
    const keyBytes = lookups.reduce((sum, { key }) => sum + key.length + KEY_OVERHEAD_BYTES, 0)
    if (!this.#tryReserve(keyBytes)) return false
    const batches: KeyBatch[] = []
    let count = FIRST_BATCH_KEYS
    for (let from = 0; from < lookups.length; from += count, count *= 2) {
      count = Math.min(count, this.#batchKeysMax)
      const keys = lookups.slice(from, from + count)
      batches.push({ weight: keys.length, fetch: this.#state.prepareFetch(keys) })
    }
    const answer = (found: ColdReadResult): void => {
      this.#keyBytes -= keyBytes
      done(found)
    }
    this.#fetchNext({ found: [], bytes: 0, isAwaited, done: answer }, batches)
    return true
  }

  /**
   * Queues a read of one scan page. Returns false if the queue is full. `done` gets null rows if a record is corrupt.
   * If `next` is also set, the data is permanently lost up to that key.
   */
  scan(page: Page, done: ScanCallback): boolean {
    const keyBytes = page.span.start.length + (page.span.end?.length ?? 0) + KEY_OVERHEAD_BYTES
    if (!this.#tryReserve(keyBytes)) return false
    const start = (): void =>
      this.#state.scan(page, (rows, next, newest) => {
        this.#keyBytes -= keyBytes
        done(rows, next, newest)
        this.#onReadDone(1)
      })
    this.#enqueue({ weight: 1, start })
    return true
  }

  #tryReserve(keyBytes: number): boolean {
    if (this.#limits.exceeds('coldReadKeyBytesMax', this.#keyBytes + keyBytes)) return false
    this.#keyBytes += keyBytes
    return true
  }

  /**
   * Fetches the next batch, which queues behind other requests' reads. Stops once the reply is full or the client has
   * stopped waiting.
   */
  #fetchNext(progress: FetchProgress, [batch, ...rest]: readonly KeyBatch[]): void {
    if (batch === undefined) return progress.done(progress.found)
    const isReplyFull = progress.found.length > 0 && this.#limits.exceeds('getBytesMax', progress.bytes)
    if (isReplyFull || !progress.isAwaited()) {
      for (const { fetch } of [batch, ...rest]) fetch.cancel()
      return progress.done(progress.found)
    }
    const start = (): void =>
      batch.fetch.start((more, lost = []) => {
        if (more === null) {
          for (const { fetch } of rest) fetch.cancel()
          progress.done(lost.length > 0 ? 'lost' : 'corrupt')
        } else {
          for (const each of more) {
            progress.found.push(each)
            progress.bytes += each?.value?.length ?? 0
          }
          this.#fetchNext(progress, rest)
        }
        this.#onReadDone(batch.weight)
      })
    this.#enqueue({ weight: batch.weight, start })
  }

  #enqueue(read: DiskRead): void {
    this.#waiting.push(read)
    this.#maybeStart()
  }

  #onReadDone(weight: number): void {
    this.#inFlight -= weight
    this.#maybeStart()
  }

  #maybeStart(): void {
    for (let read = this.#waiting[0]; read !== undefined; read = this.#waiting[0]) {
      if (this.#limits.exceeds('coldReadsInFlightMax', this.#inFlight + read.weight)) return
      this.#waiting.shift()
      this.#inFlight += read.weight
      read.start()
    }
  }
}
