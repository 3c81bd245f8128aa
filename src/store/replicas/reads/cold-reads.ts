import type { Key } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Stored } from '../../kv/types.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { KeyLookup, PreparedFetch, StateStore } from '../../storage/types.js'
import type { Queue } from '../queues.js'

/** Values may have the maximum size: then a few of them fill a reply, and the rest is not read. */
const FIRST_PIECE_KEYS = 4
/** Estimated bytes per waiting key besides the key itself. */
const KEY_OVERHEAD_BYTES = 256

type Page = Parameters<StateStore['scan']>[0]

interface Piece {
  readonly weight: number
  start(): void
}

/**
 * The values of the first keys, as many as fit into a reply. 'damaged': one of them is damaged on this node's disk;
 * 'lost': and there is no other copy.
 */
export type Found = readonly (Stored | null)[] | 'damaged' | 'lost'

interface Fetch {
  readonly lookups: readonly KeyLookup[]
  /** False: the client no longer waits for the answer. */
  isAwaited(): boolean
  done(found: Found): void
}

/** Some of a request's keys, prepared when the request came: the cache must not replace later writes by the values found. */
interface Prepared {
  readonly weight: number
  readonly fetch: PreparedFetch
}

/** The progress of a fetch. */
interface Fetched extends Omit<Fetch, 'lookups'> {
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
  readonly #keysPerPiece: number
  readonly #waiting: Piece[] = []
  #keyBytes = 0
  #open = 0

  constructor(state: Pick<StateStore, 'prepareFetch' | 'scan'>, limits: Limits) {
    this.#state = state
    this.#limits = limits
    this.#keysPerPiece = Math.ceil(limits.coldReadsOpenMax / 2)
  }

  get waiting(): number {
    return this.#waiting.length
  }

  get queues(): readonly Queue[] {
    const { coldReadKeyBytesMax, coldReadsOpenMax } = this.#limits
    return [
      { name: 'cold read key bytes', length: this.#keyBytes, bound: coldReadKeyBytesMax },
      { name: 'cold reads open', length: this.#open, bound: coldReadsOpenMax },
    ]
  }

  /** False: too many reads wait, and this one was not accepted. */
  fetch({ lookups, isAwaited, done }: Fetch): boolean {
    const keyBytes = lookups.reduce((sum, { key }) => sum + key.length + KEY_OVERHEAD_BYTES, 0)
    if (!this.#maybeHold(keyBytes)) return false
    const pieces: Prepared[] = []
    let count = FIRST_PIECE_KEYS
    for (let from = 0; from < lookups.length; from += count, count *= 2) {
      count = Math.min(count, this.#keysPerPiece)
      const keys = lookups.slice(from, from + count)
      pieces.push({ weight: keys.length, fetch: this.#state.prepareFetch(keys) })
    }
    const answer = (found: Found): void => {
      this.#keyBytes -= keyBytes
      done(found)
    }
    this.#fetchNext({ found: [], bytes: 0, isAwaited, done: answer }, pieces)
    return true
  }

  /**
   * False: too many reads wait, and this one was not accepted. Rows null: a record is damaged; with a `next`, the
   * damage is permanent and ends there.
   */
  scan(page: Page, done: (rows: readonly Row[] | null, next: Key | null) => void): boolean {
    const keyBytes = page.span.start.length + (page.span.end?.length ?? 0) + KEY_OVERHEAD_BYTES
    if (!this.#maybeHold(keyBytes)) return false
    const start = (): void =>
      this.#state.scan(page, (rows, next) => {
        this.#keyBytes -= keyBytes
        done(rows, next)
        this.#ended(1)
      })
    this.#enter({ weight: 1, start })
    return true
  }

  #maybeHold(keyBytes: number): boolean {
    if (this.#limits.exceeds('coldReadKeyBytesMax', this.#keyBytes + keyBytes)) return false
    this.#keyBytes += keyBytes
    return true
  }

  /**
   * Fetches piece by piece, after the reads that others request meanwhile. Stops once the reply is full or the client
   * has gone.
   */
  #fetchNext(so: Fetched, [piece, ...rest]: readonly Prepared[]): void {
    if (piece === undefined) return so.done(so.found)
    const isEnough = so.found.length > 0 && this.#limits.exceeds('getBytesMax', so.bytes)
    if (isEnough || !so.isAwaited()) {
      for (const { fetch } of [piece, ...rest]) fetch.cancel()
      return so.done(so.found)
    }
    const start = (): void =>
      piece.fetch.start((more, lost = []) => {
        if (more === null) {
          for (const { fetch } of rest) fetch.cancel()
          so.done(lost.length > 0 ? 'lost' : 'damaged')
        } else {
          const bytes = more.reduce((sum, each) => sum + (each?.value?.length ?? 0), so.bytes)
          this.#fetchNext({ ...so, found: [...so.found, ...more], bytes }, rest)
        }
        this.#ended(piece.weight)
      })
    this.#enter({ weight: piece.weight, start })
  }

  #enter(piece: Piece): void {
    this.#waiting.push(piece)
    this.#maybeStart()
  }

  #ended(weight: number): void {
    this.#open -= weight
    this.#maybeStart()
  }

  #maybeStart(): void {
    for (let piece = this.#waiting[0]; piece !== undefined; piece = this.#waiting[0]) {
      if (this.#limits.exceeds('coldReadsOpenMax', this.#open + piece.weight)) return
      this.#waiting.shift()
      this.#open += piece.weight
      piece.start()
    }
  }
}
