/**
 * Remembers how early the entries of a shard's timer, retention and status indexes can be, so that an idle shard need
 * not scan them every period.
 *
 * This relies on the fence: whoever writes a row of a shard also rewrites its record. Restores, repairs and erasures are
 * requests to the owner, imports refuse the rows of apps, and any other writer ends the claim.
 */
import {
  elementsInIndex,
  indexOfRow,
  keys,
  parseStatusKey,
  type RowKey,
  type RowWrite,
  type ShardKey,
  type ShardRecord,
} from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'

/** Entries that are sorted by time. The status index has such a sequence for each status. */
type TimeIndex = 'timers' | 'retention' | { readonly status: string }

interface Floor {
  /** No committed entry is earlier than this, apart from those that the caller has passed. */
  ms: number
  /** The earliest entry that has been committed since the last search began. */
  writtenMs: number
  /** 'quiet' means that the index has not been written since the last question, and 'exact' since the last search. */
  state: 'written' | 'quiet' | 'exact'
  isSearching: boolean
}

/** The floors of a shard that this host owns. They follow from one search of each index, and the owner's own writes. */
export class IndexFloors {
  readonly #ports: AppPorts
  readonly #shard: ShardKey
  /** The keys are 'timers', 'retention' and the statuses. */
  readonly #floors = new Map<string, Floor>()

  constructor(ports: AppPorts, shard: ShardKey) {
    this.#ports = ports
    this.#shard = shard
  }

  /** Call this before anything learns that the rows are committed. Until then, a scan could have missed them too. */
  onCommitted(rows: readonly RowWrite[]): void {
    for (const { key, value } of rows) {
      const index = indexOfRow(key)
      if (index !== 'timers' && index !== 'retention' && index !== 'status') continue
      const floor = this.#floors.get(index === 'status' ? parseStatusKey(key).status : index)
      if (floor === undefined) continue
      floor.state = 'written'
      if (value === null) continue
      const ms = timeOfEntry(key)
      floor.ms = Math.min(floor.ms, ms)
      floor.writtenMs = Math.min(floor.writtenMs, ms)
    }
  }

  /**
   * Returns false if a scan from `fromMs` to before `endMs` would find nothing. `fromMs` must never decrease.
   *
   * The search for the first entry waits until the index is quiet. So it adds no read to a takeover, nor to a busy shard,
   * where it would have to skip the tombstones of all cancelled timers.
   */
  mayHaveEntries(index: TimeIndex, { fromMs, endMs }: { fromMs?: number; endMs: number }): boolean {
    const floor = this.#floors.getOrInsertComputed(typeof index === 'string' ? index : index.status, unknownFloor)
    if (floor.ms >= endMs) return false
    const hasPassedFloor = fromMs !== undefined && floor.ms < fromMs
    if (floor.state === 'written') floor.state = 'quiet'
    else if (!floor.isSearching && (floor.state === 'quiet' || hasPassedFloor)) void this.#search(floor, index, fromMs)
    return true
  }

  async #search(floor: Floor, index: TimeIndex, fromMs: number | undefined): Promise<void> {
    floor.state = 'exact'
    floor.isSearching = true
    floor.writtenMs = Number.POSITIVE_INFINITY
    try {
      const firstMs = await readFirstEntryMs(this.#ports, this.#shard, index, fromMs)
      floor.ms = Math.min(firstMs, floor.writtenMs)
    } catch {
      // The old floor is still valid. If the error lasts, the caller's own scan reports it.
      floor.state = 'written'
    } finally {
      floor.isSearching = false
    }
  }
}

/** The floors of a shard that this host does not own. They hold while the shard's record stays the same. */
export class UnclaimedFloors {
  readonly #ports: AppPorts
  readonly #shard: ShardKey
  #known: { claimId: string; sequence: number; timers?: number; retention?: number } | null = null

  constructor(ports: AppPorts, shard: ShardKey) {
    this.#ports = ports
    this.#shard = shard
  }

  /** Returns the time of the index's first entry, or Infinity. The record must have been read before this call. */
  async firstEntryMs(index: 'timers' | 'retention', { claimId, sequence }: ShardRecord): Promise<number> {
    if (this.#known?.claimId !== claimId || this.#known.sequence !== sequence) this.#known = { claimId, sequence }
    const known = this.#known
    known[index] ??= await readFirstEntryMs(this.#ports, this.#shard, index)
    return known[index]
  }
}

function unknownFloor(): Floor {
  return { ms: Number.NEGATIVE_INFINITY, writtenMs: Number.POSITIVE_INFINITY, state: 'written', isSearching: false }
}

async function readFirstEntryMs({ db }: AppPorts, shard: ShardKey, index: TimeIndex, fromMs?: number): Promise<number> {
  const prefix = typeof index === 'string' ? keys.index(shard, index) : keys.index(shard, 'status', index.status)
  // A nested tuple sorts after every number.
  const span: { start: RowKey; end: RowKey } = {
    start: fromMs === undefined ? prefix : [...prefix, fromMs],
    end: [...prefix, []],
  }
  for await (const { key } of db.scan({ ...span, limit: 1, keysOnly: true })) return timeOfEntry(key as RowKey)
  return Number.POSITIVE_INFINITY
}

function timeOfEntry(key: RowKey): number {
  return indexOfRow(key) === 'status' ? parseStatusKey(key).ms : elementsInIndex<[number]>(key)[0]
}
