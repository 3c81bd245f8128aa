import type { Key } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Stored } from '../../kv/types.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { KeyLookup, PreparedFetch, StateStore } from '../../storage/types.js'
import type { QueueUsage } from '../queues.js'

/** Values may have the maximum size: then a few of them fill a reply, and the rest is not read. */
const FIRST_BATCH_KEYS = 4
/** Estimated bytes per waiting key besides the key itself. */
const KEY_OVERHEAD_BYTES = 256

type Page = Parameters<StateStore['scan']>[0]

interface DiskRead {
  readonly weight: number
  start(): void
}

/**
 * The values of the first keys, as many as fit into a reply. 'damaged': one of them is damaged on this node's disk;
 * 'lost': and there is no other copy.
 */
export type ColdReadResult = readonly (Stored | null)[] | 'damaged' | 'lost'

interface Fetch {
  readonly lookups: readonly KeyLookup[]
  /** False: the client no longer waits for the answer. */
  isAwaited(): boolean
  done(found: ColdReadResult): void
}

/** Some of a request's keys, prepared when the request came: the cache must not replace later writes by the values found. */
interface KeyBatch {
  readonly weight: number
  readonly fetch: PreparedFetch
}

/** The progress of a fetch. */
interface FetchProgress extends Omit<Fetch, 'lookups'> {
  readonly found: readonly (Stored | null)[]
  readonly bytes: number
}

/**
 * Client reads that need the state database. Requests are small but their results may be large, so there is a limit for
 * the reads in progress and another one for the requests that wait.
 */
export class ColdReads {
  readonly #state: Pick<StateStore, 'prepareFetch' | 'scan'>
  readonly #limits: Limits
  /** Limit of one request, so that a request for many keys leaves room for others. */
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
      { name: 'cold reads open', length: this.#inFlight, bound: coldReadsInFlightMax },
    ]
  }

  /** False: too many reads wait, and this one was not accepted. */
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
   * False: too many reads wait, and this one was not accepted. Rows null: a record is damaged; with a `next`, the
   * damage is permanent and ends there.
   */
  scan(page: Page, done: (rows: readonly Row[] | null, next: Key | null) => void): boolean {
    const keyBytes = page.span.start.length + (page.span.end?.length ?? 0) + KEY_OVERHEAD_BYTES
    if (!this.#tryReserve(keyBytes)) return false
    const start = (): void =>
      this.#state.scan(page, (rows, next) => {
        this.#keyBytes -= keyBytes
        done(rows, next)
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
   * Fetches piece by piece, after the reads that others request meanwhile. Stops once the reply is full or the client
   * has gone.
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
          progress.done(lost.length > 0 ? 'lost' : 'damaged')
        } else {
          const bytes = more.reduce((sum, each) => sum + (each?.value?.length ?? 0), progress.bytes)
          this.#fetchNext({ ...progress, found: [...progress.found, ...more], bytes }, rest)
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
