import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast } from '../../../src/client/index.js'
import { HoldfastError } from '../../../src/common/base/errors.js'

const CHECKPOINTS_PER_SECOND = 1
const KEYS_SHOWN = 5

/** The rows that the whole cluster has written during some time. See src/app/model/entity/rows.ts for their keys. */
export class StoreWrites {
  /** The number of checkpoints of each room. */
  readonly #checkpoints = new Map<string, number>()
  /** Each batch of checkpoints also rewrites the record that fences its shard. */
  #shardRecords = 0
  /** The keys of all other rows, except the heartbeats of hosts and runners. */
  readonly otherKeys: string[] = []
  #seconds = 0

  /** Watches the whole store for some seconds. */
  static async over(db: Holdfast, seconds: number): Promise<StoreWrites> {
    const writes = new StoreWrites()
    const ended = new AbortController()
    const startMs = performance.now()
    const watching = writes.#watch(db, ended.signal)
    await Promise.race([sleep(1_000 * seconds), watching]).finally(() => ended.abort())
    writes.#seconds = (performance.now() - startMs) / 1_000
    await watching
    return writes
  }

  get checkpointsPerSecond(): number {
    return [...this.#checkpoints.values()].reduce((sum, count) => sum + count, 0) / this.#seconds
  }

  get shardRecordsPerSecond(): number {
    return this.#shardRecords / this.#seconds
  }

  /** Checks that each of the rooms has written its checkpoints, and that nothing else was written. */
  violations(rooms: number): string[] {
    const violations = this.otherKeys.slice(0, KEYS_SHOWN).map((key) => `nobody scored, but ${key} was written`)
    // One checkpoint may have been on its way when the watch started.
    const countMax = Math.ceil(this.#seconds * CHECKPOINTS_PER_SECOND) + 1
    const [room, count] = [...this.#checkpoints].find(([, each]) => each > countMax) ?? []
    if (room !== undefined) violations.push(`${room} wrote ${count} checkpoints; expected at most ${countMax}`)
    if (this.#checkpoints.size !== rooms)
      violations.push(`${this.#checkpoints.size} of ${rooms} rooms wrote checkpoints`)
    if (this.shardRecordsPerSecond > this.checkpointsPerSecond)
      violations.push('shards wrote more often than their rooms')
    return violations
  }

  async #watch(db: Holdfast, signal: AbortSignal): Promise<void> {
    try {
      const batches = db.watch({ includeInternal: true, raw: true, signal })
      for await (const { changes } of batches) for (const { key } of changes) this.#count(key)
    } catch (error) {
      if (!(error instanceof HoldfastError && error.code === 'CANCELLED')) throw error
    }
  }

  #count(key: unknown): void {
    const [group, table, id] = Array.isArray(key) ? key : []
    const isOfRooms = Array.isArray(group) && group[2] === 'room'
    if (isOfRooms && table === undefined) this.#shardRecords++
    else if (isOfRooms && Array.isArray(table) && table[0] === 'live')
      this.#checkpoints.set(id, (this.#checkpoints.get(id) ?? 0) + 1)
    else if (table !== 'heartbeats' && table !== 'appHeartbeats') this.otherKeys.push(JSON.stringify(key))
  }
}
