import type { StoredChange } from '../../common/protocol/changes.js'
import type { CoreCallOptions } from '../calls/call.js'
import { cancelled } from '../errors.js'
import { type Piece, Pieces } from './pieces.js'
import type { FeedAsked, FeedPorts } from './ports.js'
import type { Mark, Position } from './token.js'

/** The ranges of a span share the size of a batch, but each may return this much. */
const PAGE_BYTES_MIN = 16 * 1024
/** Number of tokens that an idle watcher gets in the time for which history is kept. */
const TOKENS_PER_HISTORY = 60

interface Source {
  readonly abort: AbortController
  /** Null before the first reply. */
  turn: number | null
  isOpen: boolean
}

/**
 * Follows the changes behind a position, with one request at a time for each range. Requests are sent only within `next`,
 * so a watcher that does not read holds at most a batch and two pages of each range, and nothing on the nodes.
 */
export class Tail {
  readonly #ports: FeedPorts
  readonly #asked: FeedAsked
  readonly #call: CoreCallOptions
  readonly #pieces: Pieces
  readonly #sources = new Map<Piece, Source>()
  #failure: Error | null = null
  #wake: () => void = () => {}
  readonly #onAbort = (): void => this.#wake()

  constructor(ports: FeedPorts, asked: FeedAsked, { from, call }: { from: Position; call: CoreCallOptions }) {
    this.#ports = ports
    this.#asked = asked
    this.#call = call
    this.#pieces = new Pieces(from)
    call.signal?.addEventListener('abort', this.#onAbort)
  }

  /** The position behind the last batch. */
  get marks(): readonly Mark[] {
    return this.#pieces.marks
  }

  /** Waits for the next batch. It is empty if replicas have answered for a while that nothing has changed. */
  async next(): Promise<readonly StoredChange[]> {
    const { clock, limits } = this.#ports
    const idleAtMs = clock.monotonicMs() + limits.historyRetentionMs / TOKENS_PER_HISTORY
    let dueMs: number | null = null
    for (;;) {
      if (this.#call.signal?.aborted) throw cancelled(this.#call.signal)
      if (this.#failure !== null) throw this.#failure
      this.#request()
      const nowMs = clock.monotonicMs()
      const fill = this.#pieces.fill(this.#asked)
      if (fill !== 'empty') dueMs ??= nowMs + this.#asked.lingerMs
      if (fill === 'full' || nowMs >= (dueMs ?? idleAtMs)) return this.#pieces.take(this.#asked)
      const cancel = dueMs === null ? null : clock.setTimer(Math.ceil(dueMs - nowMs), () => this.#wake())
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      cancel?.()
    }
  }

  close(): void {
    this.#call.signal?.removeEventListener('abort', this.#onAbort)
    for (const { abort } of this.#sources.values()) abort.abort()
  }

  #request(): void {
    const { all } = this.#pieces
    const share = Math.max(PAGE_BYTES_MIN, Math.floor(this.#asked.bytesMax / all.length))
    // A single busy range must be able to fill the batch, or it would yield only its share for each wait.
    const isFilling = this.#asked.lingerMs > 0 && all.reduce((sum, { bytes }) => sum + bytes, 0) < this.#asked.bytesMax
    for (const piece of all) {
      const source = this.#sources.get(piece) ?? { abort: new AbortController(), turn: null, isOpen: false }
      this.#sources.set(piece, source)
      if (!source.isOpen && (isFilling || piece.bytes < share)) void this.#read(piece, source, share)
    }
  }

  async #read(piece: Piece, source: Source, share: number): Promise<void> {
    const { limits, changesPage } = this.#ports
    const body = {
      kind: 'changes',
      start: piece.start,
      end: piece.end,
      after: piece.upTo,
      bytesMax: Math.min(share, limits.changesBytesMax),
      // Its neighbours are held back until the first reply says since when they are apart.
      waitMs: source.turn === null ? 0 : limits.changesWaitMs,
      keysOnly: this.#asked.keysOnly,
      turn: source.turn ?? 0,
    } as const
    source.isOpen = true
    try {
      const page = await changesPage(body, { ...this.#call, signal: source.abort.signal })
      source.turn = page.turn
      this.#pieces.receive(piece, page)
    } catch (error) {
      this.#failure ??= error as Error
    }
    source.isOpen = false
    this.#wake()
  }
}
