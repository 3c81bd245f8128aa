import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import { maxVersion } from '../../common/base/version.js'
import type { CoreCallOptions } from '../calls/call.js'
import { TOUCHES } from '../scans/walk.js'
import type { FeedAsked, FeedPorts, StoredBatch } from './ports.js'
import { Tail } from './tail.js'
import { type Mark, type Position, positionOf, tokenOf } from './token.js'

/** One watcher: finds where to begin, reads the snapshot if there is one, and then follows the changes. */
export class Feed {
  readonly #ports: FeedPorts
  readonly #asked: FeedAsked
  readonly #call: CoreCallOptions

  constructor(ports: FeedPorts, asked: FeedAsked, { timeout = ports.limits.timeoutMsMax, signal }: CoreCallOptions) {
    this.#ports = ports
    this.#asked = asked
    this.#call = { timeout, signal }
  }

  async *batches(): AsyncGenerator<StoredBatch, void, undefined> {
    const first = await this.#begin()
    yield* this.#snapshot(first)
    const from = { ...first, snapshotFrom: null }
    yield { changes: [], token: tokenOf(from), snapshot: false }
    const tail = new Tail(this.#ports, this.#asked, { from, call: this.#call })
    try {
      for (;;) {
        const changes = await tail.next()
        yield { changes, token: tokenOf({ ...from, marks: tail.marks }), snapshot: false }
      }
    } finally {
      tail.close()
    }
  }

  async #begin(): Promise<Position> {
    const { start, end, from } = this.#asked
    if (start >= end)
      throw new HoldfastError('INVALID_ARGUMENT', 'the span has no keys; expected a start below its end')
    if (typeof from === 'object') return this.#resume(positionOf(from.token))
    const { cluster } = await this.#ports.ready(this.#call)
    const marks = await this.#touchRanges(null, this.#call)
    if (from === 'now') return { cluster, marks, end, snapshotFrom: null }
    const at = marks.map(({ after }) => after).reduce(maxVersion)
    // A follower read makes each log reach the version, so that nothing is written at or below it any more.
    if (marks.length > 1) await this.#touchRanges(at, { ...this.#call, weak: { kind: 'follower' } })
    return { cluster, marks: [{ start, after: at }], end, snapshotFrom: start }
  }

  async #resume(position: Position): Promise<Position> {
    if (position.marks[0]!.start !== this.#asked.start || position.end !== this.#asked.end) {
      const message = 'the token is for other keys; expected the same prefix or bounds as in the call that returned it'
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    const { cluster } = await this.#ports.ready(this.#call)
    if (position.cluster === cluster) return position
    const message = `the token is from cluster ${position.cluster}, and this is ${cluster}: start again with a snapshot`
    throw new HoldfastError('WRONG_CLUSTER', message)
  }

  /** Reads one key from each range of the span, at a version or (null) at the present. Returns the versions read. */
  async #touchRanges(at: Version | null, call: CoreCallOptions): Promise<readonly Mark[]> {
    const { end } = this.#asked
    const marks: Mark[] = []
    let start: Key = this.#asked.start
    while (start < end) {
      const page = await this.#ports.scanPage({ start, end, at, reverse: false, keysOnly: true, limit: 1 }, call)
      marks.push({ start, after: page.version })
      start = page.range.end ?? end
    }
    return marks
  }

  async *#snapshot(position: Position): AsyncGenerator<StoredBatch, void, undefined> {
    const { clock, limits, scanPage } = this.#ports
    const { end, keysOnly, changesMax, bytesMax } = this.#asked
    const at = position.marks[0]!.after
    const size = { limit: Math.min(changesMax, limits.scanRowsMax), bytesMax: Math.min(bytesMax, limits.scanBytesMax) }
    let touchedMs = clock.monotonicMs()
    let start = position.snapshotFrom
    while (start !== null) {
      // Ranges that were read already must keep their history, too: their changes follow.
      if (clock.monotonicMs() - touchedMs >= limits.readPinMs / TOUCHES) {
        await this.#touchRanges(at, this.#call).catch(advise)
        touchedMs = clock.monotonicMs()
      }
      const page = await scanPage({ start, end, at, reverse: false, keysOnly, ...size }, this.#call).catch(advise)
      start = page.resume
      if (page.rows.length === 0) continue
      yield { changes: page.rows, token: tokenOf({ ...position, snapshotFrom: start }), snapshot: true }
    }
  }
}

function advise(error: unknown): never {
  if (!(error instanceof HoldfastError) || error.code !== 'COMPACTED') throw error
  throw new HoldfastError(error.code, `${error.message}; start again with a snapshot`, { cause: error })
}
