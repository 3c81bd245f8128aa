import type { ConsumerDefinition } from '../../consumer/consumer.js'
import type { AppPorts } from '../ports.js'
import type { Item } from './source.js'

/** Items without commits are no reason for a step, unless there are this many. */
const ITEMS_MAX = 10_000

/** Cuts what a source reads into batches. It reads ahead while less than one is there. */
export class Batches {
  readonly #ports: AppPorts
  readonly #bounds: ConsumerDefinition['batch']
  readonly #source: AsyncIterator<Item[], never>
  readonly #onRead: () => void
  #items: Item[] = []
  #commits = 0
  #bytes = 0
  /** Monotonic times: when the first commit came, and when the last batch left. */
  #firstMs = 0
  #takenMs: number
  #isScanning = false
  #hasCaughtUp = false
  #isReading = false
  #failure: { readonly error: unknown } | null = null

  constructor(
    ports: AppPorts,
    { batch }: ConsumerDefinition,
    source: AsyncIterator<Item[], never>,
    onRead: () => void,
  ) {
    this.#ports = ports
    this.#bounds = batch
    this.#source = source
    this.#onRead = onRead
    this.#takenMs = ports.clock.monotonicMs()
    void this.#read()
  }

  /** The monotonic time from which there is something to take. A token is stored now and then, so that it does not expire. */
  get dueMs(): number {
    if (this.#isFull || this.#hasCaughtUp || this.#failure !== null) return Number.NEGATIVE_INFINITY
    if (this.#commits > 0) return this.#firstMs + this.#bounds.lingerMs
    return this.#items.length === 0 ? Number.POSITIVE_INFINITY : this.#takenMs + this.#ports.limits.timerIndexPeriodMs
  }

  /** @throws what the source has thrown, once all before it is taken. */
  take(): Item[] {
    if (this.#items.length === 0) throw this.#failure!.error
    let [count, commits, bytes] = [0, 0, 0]
    for (const { commit } of this.#items) {
      if (commit !== undefined) {
        if (commits === this.#bounds.maxSize || (commits > 0 && bytes + commit.bytes.length > this.#bounds.maxBytes)) break
        commits++
        bytes += commit.bytes.length
      }
      count++
    }
    const batch = this.#items.splice(0, count)
    this.#commits -= commits
    this.#bytes -= bytes
    this.#hasCaughtUp = false
    this.#takenMs = this.#ports.clock.monotonicMs()
    void this.#read()
    return batch
  }

  get #isFull(): boolean {
    const { maxSize, maxBytes } = this.#bounds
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

  #add(item: Item): void {
    this.#items.push(item)
    if (item.token !== undefined) {
      this.#hasCaughtUp ||= this.#isScanning && item.token !== null
      this.#isScanning = item.token === null
    }
    if (item.commit === undefined) return
    if (this.#commits++ % this.#bounds.maxSize === 0) this.#firstMs = this.#ports.clock.monotonicMs()
    this.#bytes += item.commit.bytes.length
  }
}
