import type { ConsumerDefinition } from '../../../model/consumer/consumer.js'
import type { AppPorts } from '../../base/ports.js'
import { type SourceItem, sizeOf } from './items.js'

/** Items that only advance the offset do not trigger a batch until there are this many. */
const ITEMS_MAX = 10_000

/**
 * Groups the commits that a consumer reads into batches for its handler, by count, size and linger time (how long a
 * commit may wait for more to arrive). It reads ahead until one full batch is buffered.
 *
 * Not every item has a commit. Some only advance the offset, which is stored with each batch.
 */
export class CommitBuffer {
  readonly #ports: AppPorts
  readonly #limits: ConsumerDefinition['batch']
  readonly #source: AsyncIterator<SourceItem[], never>
  readonly #onRead: () => void
  #items: SourceItem[] = []
  #commits = 0
  #bytes = 0
  /** The number of items that report missed commits. */
  #gaps = 0
  /** Monotonic times at which the newest batch got its first commit, and at which the last batch was taken. */
  #firstMs = 0
  #takenMs: number
  /** The reader has no watch cursor, and is catching up by scanning. */
  #isScanning = false
  #hasCaughtUp = false
  #changesStatus = false
  #isReading = false
  #failure: { readonly error: unknown } | null = null

  constructor(
    ports: AppPorts,
    { batch }: ConsumerDefinition,
    source: AsyncIterator<SourceItem[], never>,
    onRead: () => void,
  ) {
    this.#ports = ports
    this.#limits = batch
    this.#source = source
    this.#onRead = onRead
    this.#takenMs = ports.clock.monotonicMs()
    void this.#read()
  }

  /**
   * The monotonic time at which the next batch is due. Even without commits one is due periodically, so that the stored
   * watch cursor does not expire.
   */
  get dueMs(): number {
    if (this.#isFull || this.#hasCaughtUp || this.#failure !== null) return Number.NEGATIVE_INFINITY
    if (this.#commits > 0) return this.#firstMs + this.#limits.lingerMs
    if (this.#changesStatus) return this.#takenMs + this.#limits.lingerMs
    return this.#items.length === 0 ? Number.POSITIVE_INFINITY : this.#takenMs + this.#ports.limits.timerIndexPeriodMs
  }

  /** Removes and returns the next batch. If the source failed, throws its error once all earlier items are taken. */
  take(): SourceItem[] {
    if (this.#items.length === 0) throw this.#failure!.error
    let [count, commits, bytes] = [0, 0, 0]
    for (const { commit, missed } of this.#items) {
      if (commit !== undefined) {
        if (commits === this.#limits.maxSize || (commits > 0 && bytes + sizeOf(commit) > this.#limits.maxBytes)) break
        commits++
        bytes += sizeOf(commit)
      }
      count++
      if (missed === undefined) continue
      this.#gaps--
      break
    }
    const batch = this.#items.splice(0, count)
    this.#commits -= commits
    this.#bytes -= bytes
    this.#hasCaughtUp = false
    this.#changesStatus = false
    this.#takenMs = this.#ports.clock.monotonicMs()
    void this.#read()
    return batch
  }

  get #isFull(): boolean {
    const { maxSize, maxBytes } = this.#limits
    if (this.#gaps > 0) return true
    return this.#commits >= maxSize || this.#bytes >= maxBytes || this.#items.length - this.#commits >= ITEMS_MAX
  }

  async #read(): Promise<void> {
    if (this.#isReading) return
    this.#isReading = true
    while (!this.#isFull && this.#failure === null) {
      try {
        for (const item of (await this.#source.next()).value) this.#add(item)
      } catch (error) {
        this.#failure = { error }
      }
      this.#onRead()
    }
    this.#isReading = false
  }

  #add(item: SourceItem): void {
    this.#items.push(item)
    if (item.missed !== undefined) this.#gaps++
    // Such an item changes the lag that operators see, so it is stored after the linger time even without a commit.
    if (item.changesStatus) this.#changesStatus = true
    if (item.watchCursor !== undefined) {
      // A null cursor begins a scan, and the next real one ends it. A batch is then due at once, to store that cursor
      // before it expires.
      this.#hasCaughtUp ||= this.#isScanning && item.watchCursor !== null
      this.#isScanning = item.watchCursor === null
    }
    if (item.commit === undefined) return
    if (this.#commits % this.#limits.maxSize === 0) this.#firstMs = this.#ports.clock.monotonicMs()
    this.#commits++
    this.#bytes += sizeOf(item.commit)
  }
}
