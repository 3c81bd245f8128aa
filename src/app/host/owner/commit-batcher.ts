import type { Step } from '../../entity/machine.js'
import type { RowWrite } from '../../entity/rows.js'
import { LISTING_CHANGE_ROWS_MAX, type ListingChange, type BatchStats } from '../../entity/shard-summary.js'
import type { AppPorts } from '../ports.js'
import type { Fence } from './fence.js'

/** An upper bound for the usual key; longer ones fit as a batch is far below the limit of the store. */
const KEY_BYTES = 64

interface Batch extends BatchStats {
  readonly rows: RowWrite[]
  /** Positions in `rows`. */
  positions: Map<string, number> | null
  bytes: number
  readonly callbacks: (() => void)[]
}

interface CommitBatcherEvents {
  /** After the callbacks of each batch. */
  onCommitted(): void
  onError(error: unknown): void
}

/**
 * Group commit without a timer: one batch of a group is on its way, and steps gather for the next. It is also the
 * output gate (as in Cloudflare's Durable Objects): whatever may have seen a step waits in `afterAll`.
 */
export class CommitBatcher {
  readonly #ports: AppPorts
  readonly #fence: Fence
  readonly #load: { bytes: number }
  readonly #events: CommitBatcherEvents
  readonly #queued: Batch[] = []
  #inFlight: Batch | null = null

  /** `load` counts the bytes that wait on this host. */
  constructor(ports: AppPorts, fence: Fence, load: { bytes: number }, events: CommitBatcherEvents) {
    this.#ports = ports
    this.#fence = fence
    this.#load = load
    this.#events = events
  }

  /** Whether the last batch has yet to leave. */
  get hasQueuedBatch(): boolean {
    return this.#queued.length > 0
  }

  addStep({ rows, commit, listingChange }: Step): void {
    const stats = this.add(rows, listingChange)
    stats.lastCommitAt = Math.max(stats.lastCommitAt, commit.timeMs)
    if (commit.events !== undefined) stats.changes++
  }

  /** Adds rows that stay together. Returns the tally of their batch. */
  add(rows: readonly RowWrite[], listingChange: ListingChange | null = null): BatchStats {
    const bytes = rows.reduce((sum, { value }) => sum + KEY_BYTES + (value?.length ?? 0), 0)
    const batch = this.#batchWithCapacity(rows.length + (listingChange === null ? 0 : LISTING_CHANGE_ROWS_MAX), bytes)
    if (listingChange !== null) batch.listingChanges.push(listingChange)
    batch.bytes += bytes
    this.#load.bytes += bytes
    for (const row of rows) {
      if (row.dedupKey === undefined) batch.rows.push(row)
      else {
        batch.positions ??= new Map()
        const position = batch.positions.get(row.dedupKey) ?? batch.rows.length
        batch.positions.set(row.dedupKey, position)
        batch.rows[position] = row
      }
    }
    return batch
  }

  /** Calls `action` once all rows added so far are committed; never, if the claim ends before. */
  afterCommit(action: () => void): void {
    if (this.#fence.hasEnded) return
    const last = this.#queued.at(-1) ?? this.#inFlight
    if (last === null) action()
    else last.callbacks.push(action)
  }

  /** `afterAll` as a promise. */
  flushed(): Promise<void> {
    return new Promise((resolve) => this.afterCommit(resolve))
  }

  /** The claim has ended. */
  discard(): void {
    for (const { bytes } of this.#queued.splice(0)) this.#load.bytes -= bytes
  }

  #batchWithCapacity(rows: number, bytes: number): Batch {
    const { limits } = this.#ports
    const last = this.#queued.at(-1)
    if (last === undefined) {
      if (this.#inFlight === null) this.#sendSoon()
    } else if (
      !limits.exceeds('commitRowsMax', last.rows.length + LISTING_CHANGE_ROWS_MAX * last.listingChanges.length + rows) &&
      !limits.exceeds('commitBytesMax', last.bytes + bytes)
    ) {
      return last
    }
    const batch: Batch = {
      rows: [],
      positions: null,
      bytes: 0,
      callbacks: [],
      lastCommitAt: 0,
      changes: 0,
      erasedAt: 0,
      listingChanges: [],
    }
    this.#queued.push(batch)
    return batch
  }

  /** Not at once: callers that were just answered add their next steps in this tick. */
  #sendSoon(): void {
    this.#ports.clock.defer(() => void this.#send().catch(this.#events.onError))
  }

  async #send(): Promise<void> {
    const batch = this.#queued.shift()
    if (batch === undefined) return
    this.#inFlight = batch
    batch.rows.push(...this.#fence.summary.applyBatch(batch, this.#ports.limits))
    try {
      await this.#fence.commit(batch.rows)
    } finally {
      this.#load.bytes -= batch.bytes
    }
    // Actions may add others to this batch, which so run in order.
    for (const action of batch.callbacks) if (!this.#fence.hasEnded) action()
    this.#inFlight = null
    if (this.hasQueuedBatch) this.#sendSoon()
    this.#events.onCommitted()
  }
}
