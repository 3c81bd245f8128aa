import type { Step } from '../../entity/machine.js'
import type { RowWrite } from '../../entity/rows.js'
import { RELISTING_ROWS, type Relisting, type Tally } from '../../entity/summary.js'
import type { AppPorts } from '../ports.js'
import type { Fence } from './fence.js'

/** An upper bound for the usual key; longer ones fit as a batch is far below the limit of the store. */
const KEY_BYTES = 64

interface Batch extends Tally {
  readonly rows: RowWrite[]
  /** Positions in `rows`. */
  slots: Map<string, number> | null
  bytes: number
  readonly waiting: (() => void)[]
}

interface CommitsEvents {
  /** After the callbacks of each batch. */
  onCommitted(): void
  onError(error: unknown): void
}

/**
 * Group commit without a timer: one batch of a group is on its way, and steps gather for the next. It is also the
 * output gate (as in Cloudflare's Durable Objects): whatever may have seen a step waits in `afterAll`.
 */
export class Commits {
  readonly #ports: AppPorts
  readonly #fence: Fence
  readonly #load: { bytes: number }
  readonly #events: CommitsEvents
  readonly #gathered: Batch[] = []
  #sent: Batch | null = null

  /** `load` counts the bytes that wait on this host. */
  constructor(ports: AppPorts, fence: Fence, load: { bytes: number }, events: CommitsEvents) {
    this.#ports = ports
    this.#fence = fence
    this.#load = load
    this.#events = events
  }

  /** Whether the last batch has yet to leave. */
  get isGathering(): boolean {
    return this.#gathered.length > 0
  }

  addStep({ rows, commit, relisting }: Step): void {
    const tally = this.add(rows, relisting)
    tally.at = Math.max(tally.at, commit.at)
    if (commit.events !== undefined) tally.changes++
  }

  /** Adds rows that stay together. Returns the tally of their batch. */
  add(rows: readonly RowWrite[], relisting: Relisting | null = null): Tally {
    const bytes = rows.reduce((sum, { value }) => sum + KEY_BYTES + (value?.length ?? 0), 0)
    const batch = this.#batchWithRoom(rows.length + (relisting === null ? 0 : RELISTING_ROWS), bytes)
    if (relisting !== null) batch.relistings.push(relisting)
    batch.bytes += bytes
    this.#load.bytes += bytes
    for (const row of rows) {
      if (row.slot === undefined) batch.rows.push(row)
      else {
        batch.slots ??= new Map()
        const position = batch.slots.get(row.slot) ?? batch.rows.length
        batch.slots.set(row.slot, position)
        batch.rows[position] = row
      }
    }
    return batch
  }

  /** Calls `action` once all rows added so far are committed; never, if the claim ends before. */
  afterAll(action: () => void): void {
    if (this.#fence.isOver) return
    const last = this.#gathered.at(-1) ?? this.#sent
    if (last === null) action()
    else last.waiting.push(action)
  }

  /** `afterAll` as a promise. */
  flushed(): Promise<void> {
    return new Promise((resolve) => this.afterAll(resolve))
  }

  /** The claim has ended. */
  discard(): void {
    for (const { bytes } of this.#gathered.splice(0)) this.#load.bytes -= bytes
  }

  #batchWithRoom(rows: number, bytes: number): Batch {
    const { limits } = this.#ports
    const last = this.#gathered.at(-1)
    if (last === undefined) {
      if (this.#sent === null) this.#sendSoon()
    } else if (
      !limits.exceeds('commitRowsMax', last.rows.length + RELISTING_ROWS * last.relistings.length + rows) &&
      !limits.exceeds('commitBytesMax', last.bytes + bytes)
    ) {
      return last
    }
    const batch: Batch = {
      rows: [],
      slots: null,
      bytes: 0,
      waiting: [],
      at: 0,
      changes: 0,
      erasedAt: 0,
      relistings: [],
    }
    this.#gathered.push(batch)
    return batch
  }

  /** Not at once: callers that were just answered add their next steps in this tick. */
  #sendSoon(): void {
    this.#ports.clock.defer(() => void this.#send().catch(this.#events.onError))
  }

  async #send(): Promise<void> {
    const batch = this.#gathered.shift()
    if (batch === undefined) return
    this.#sent = batch
    batch.rows.push(...this.#fence.summary.take(batch, this.#ports.limits))
    try {
      await this.#fence.commit(batch.rows)
    } finally {
      this.#load.bytes -= batch.bytes
    }
    // Actions may add others to this batch, which so run in order.
    for (const action of batch.waiting) if (!this.#fence.isOver) action()
    this.#sent = null
    if (this.isGathering) this.#sendSoon()
    this.#events.onCommitted()
  }
}
