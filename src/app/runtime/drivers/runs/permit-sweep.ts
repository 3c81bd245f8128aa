/**
 * Finds the forgotten attempts of a lane that hold permits, so that they can release them while their task has no worker.
 * backlog.ts explains the terms.
 *
 * The index does not say which attempts those are, so the sweep loads the lane's runs, at a fixed pace. It writes nothing.
 * It begins with the newest run of each fairness key, because the older ones have usually passed their permits on already.
 */

import type { Lane } from '../../../model/entity/shard/listing.js'
import { LIMITER } from '../../../model/limit/protocol.js'
import type { Shard } from '../../owner/shard.js'
import { entityIds } from '../../storage/inspect/lists.js'
import { type ReadyPosition, readReadyIndexBackward } from './ready-index.js'

const PAGE_ENTRIES = 32
/** The pace of the sweeps of one lane, in all shards of a workflow together. */
const LOADS_PER_SECOND = 500

export class PermitSweep {
  readonly #shard: Shard
  readonly #lane: Lane
  /** The entries from this position on have been loaded. Null before the first page. */
  #sweptFrom: ReadyPosition | null = null
  /** A monotonic time. It is infinite while a page is being loaded, and after the last one. */
  #nextPageAtMs = Number.NEGATIVE_INFINITY

  constructor(shard: Shard, lane: Lane) {
    this.#shard = shard
    this.#lane = lane
  }

  /** Loads the next page of runs, if that is due. */
  tick(): void {
    if (this.#nowMs() < this.#nextPageAtMs) return
    this.#nextPageAtMs = Number.POSITIVE_INFINITY
    this.#loadPage().catch(this.#shard.end)
  }

  async #loadPage(): Promise<void> {
    const shard = this.#shard
    const isFirstPage = this.#sweptFrom === null
    // Nothing holds a permit in an app without a limiter. A later grant would load its run anyway.
    if (isFirstPage && !(await shard.fetch(() => hasLimiter(shard)))) return
    const range = { before: this.#sweptFrom, limit: PAGE_ENTRIES }
    const { entries, next } = await readReadyIndexBackward(shard, this.#lane, range)
    await Promise.all(entries.map(({ id }) => shard.load(id)))
    if (next === null) return
    this.#sweptFrom = next
    this.#nextPageAtMs = this.#nowMs() + (1_000 * PAGE_ENTRIES * shard.definition.shards) / LOADS_PER_SECOND
  }

  #nowMs(): number {
    return this.#shard.host.ports.clock.monotonicMs()
  }
}

async function hasLimiter({ host, key }: Shard): Promise<boolean> {
  for await (const _ of entityIds(host.ports.db, { app: key.app, ...LIMITER }, 'all')) return true
  return false
}
