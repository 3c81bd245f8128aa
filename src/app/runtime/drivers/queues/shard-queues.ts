import { backoffMs } from '../../../../common/base/backoff.js'
import { ARRIVALS_PER_MS, isSameStanding, queuedRunsIn } from '../../../model/entity/shard/queue-index.js'
import type { BatchStats, ListingChange } from '../../../model/entity/shard/shard-summary.js'
import { withEffects } from '../../../model/workflow/effects/effects.js'
import { takeTurn } from '../../../model/workflow/effects/queue-turns.js'
import type { RunContext } from '../../../model/workflow/reducers/context.js'
import type { Activation } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'
import { bufferedHolders, readQueueFronts, readQueueRows } from '../../storage/inspect/queue-rows.js'
import { QueueFront } from './front.js'

/** How often a run that cannot take its turn, such as a suspended one, is asked again. */
const TURN_BACKOFF = { initialMs: 100, maxMs: 10_000 }

/**
 * Gives the turn to the first run of each queue of a shard. The queues are stored in the shard's index 'queue'. Memory has
 * only the fronts of those that were used last, so a backlog costs disk.
 *
 * The next run may have to be loaded first, so its turn is not always in the same batch as the end of the last. The shard's
 * record says whether the owner owes such a turn. If so, a sleeping app wakes, and a new owner looks for the queue.
 */
export class ShardQueues {
  readonly #shard: Shard
  /** The queues that need nothing, with the one that was used longest ago first. */
  readonly #settled = new Map<string, QueueFront>()
  /** The queues in which a run may be waiting for a free turn. */
  readonly #unsettled = new Map<string, QueueFront>()
  /** Those of `#unsettled` for which there is something to do now. */
  readonly #due = new Set<QueueFront>()
  /** The number of queued runs in the shard, and how many of them the fronts have. */
  #runs = 0
  #knownRuns = 0
  #lastArrival = 0
  #isSearching = false
  #isAdvancing = false
  /** What the last batch says in `BatchStats.owesTurns`. */
  #owesTurns = false

  constructor(shard: Shard) {
    this.#shard = shard
  }

  start(): void {
    const { summary } = this.#shard.fence
    this.#runs = queuedRunsIn(summary.stored)
    this.#lastArrival = summary.lastArrival
    this.#owesTurns = summary.owesTurns
    if (summary.owesTurns) this.#findFreeTurns().catch(this.#shard.end)
  }

  isEmpty(key: string): boolean {
    return this.#find(key)?.isEmpty ?? this.#knowsAllRuns
  }

  /** It is near the time, so that the index also tells since when a run has waited. */
  nextArrival(): number {
    this.#lastArrival = Math.max(this.#lastArrival + 1, this.#shard.nowMs() * ARRIVALS_PER_MS)
    return this.#lastArrival
  }

  /** Called with every change that joins a batch. */
  onListingChange({ id, before, after }: ListingChange, batch: BatchStats): void {
    const [left, taken] = [before?.queue, after?.queue]
    if (isSameStanding(left, taken)) return
    if (left !== undefined && left.key !== taken?.key) this.#update(left.key, (front) => front.set(id, undefined), -1)
    if (taken !== undefined) this.#update(taken.key, (front) => front.set(id, taken), left?.key === taken.key ? 0 : 1)
    this.#recordDebt(batch)
    if (this.#due.size > 0) this.#shard.host.ports.clock.defer(() => this.advance())
  }

  /** Gives the turns that are free. Call it outside any transition, and soon, so that they join the same batch. */
  advance(): void {
    // A run can end in the commit of its turn. The loop then finds the next one, however many do.
    if (this.#isAdvancing || this.#shard.phase !== 'owned') return
    this.#isAdvancing = true
    for (const front of this.#due) {
      this.#due.delete(front)
      if (front.isBusy || front.isSettled) continue
      if (front.mustRead) this.#read(front).catch(this.#shard.end)
      else this.#offerTurn(front)
    }
    this.#isAdvancing = false
    if (this.#owesTurns !== this.#hasDebt) this.#recordDebt(this.#shard.commits.add([]))
  }

  get #knowsAllRuns(): boolean {
    return this.#knownRuns === this.#runs
  }

  get #hasDebt(): boolean {
    return this.#unsettled.size > 0 || this.#isSearching
  }

  #recordDebt(batch: BatchStats): void {
    this.#owesTurns = this.#hasDebt
    batch.owesTurns = this.#owesTurns
  }

  #find(key: string): QueueFront | undefined {
    return this.#settled.get(key) ?? this.#unsettled.get(key)
  }

  /** Applies a change to the front of a queue, whose length changes by `addedRuns`, and files the front again. */
  #update(key: string, change: (front: QueueFront) => void, addedRuns = 0): void {
    const { limits } = this.#shard.host.ports
    const front =
      this.#find(key) ?? new QueueFront(key, { isEmpty: this.#knowsAllRuns, waitersMax: limits.inlineWaitersMax })
    this.#knownRuns -= front.size
    change(front)
    this.#knownRuns += front.size
    this.#runs += addedRuns
    this.#settled.delete(key)
    this.#unsettled.delete(key)
    if (!front.isSettled) {
      this.#unsettled.set(key, front)
      this.#due.add(front)
    } else if (!front.isEmpty || !this.#knowsAllRuns) this.#settled.set(key, front)
    for (const oldest of this.#settled.values()) {
      if (!limits.exceeds('queueEntriesMax', this.#settled.size + this.#knownRuns)) break
      this.#settled.delete(oldest.key)
      this.#knownRuns -= oldest.size
    }
  }

  #resume(front: QueueFront): void {
    front.isBusy = false
    this.#due.add(front)
    this.advance()
  }

  async #read(front: QueueFront): Promise<void> {
    const { commits, fence, host, key: shard } = this.#shard
    front.isBusy = true
    // The first wait brings earlier changes into the record, and the second lets those that have left it become rows.
    await commits.flushed()
    const holders = bufferedHolders(fence.summary.stored).filter(({ key }) => key === front.key)
    await commits.flushed()
    const page = { key: front.key, fromArrival: front.floor, limit: host.ports.limits.inlineWaitersMax + 1 }
    const rows = await this.#shard.fetch(() => readQueueRows(host.ports.db, shard, page))
    this.#update(front.key, () => front.install([...holders, ...rows], { hasMore: rows.length === page.limit }))
    this.#resume(front)
  }

  #offerTurn(front: QueueFront): void {
    const id = front.firstWaiter!
    const activation = this.#shard.activation(id)
    front.isBusy = true
    activation.whenLoaded(() => {
      // The run may have left meanwhile. If it was the last, another front may stand for the queue by now.
      if (front.isSettled || front.firstWaiter !== id || this.#giveTurn(front, activation)) return this.#resume(front)
      const { clock, random } = this.#shard.host.ports
      clock.setTimer(backoffMs(random, front.failedTurns, TURN_BACKOFF), () => this.#resume(front))
      front.failedTurns++
    })
  }

  #giveTurn(front: QueueFront, activation: Activation): boolean {
    if (!activation.transition((ctx: RunContext) => withEffects(ctx, () => takeTurn(ctx)))) return false
    front.failedTurns = 0
    // If the next run is in memory when this one ends, both share a write.
    const next = front.firstWaiter
    if (next !== undefined) this.#shard.activation(next)
    return true
  }

  /** Finds the queues whose turn the last owner has not passed on. Each is read again, so a wrong guess is harmless. */
  async #findFreeTurns(): Promise<void> {
    const { host, key: shard } = this.#shard
    this.#isSearching = true
    for await (const { key, rows } of readQueueFronts(host.ports.db, shard, (read) => this.#shard.fetch(read))) {
      if (!rows[0]!.hasTurn) this.#update(key, () => {})
      this.advance()
    }
    this.#isSearching = false
    this.advance()
  }
}
