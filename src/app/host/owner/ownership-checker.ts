import { type ShardKey, type ShardRecord, keys, type RowKey } from '../../entity/rows.js'
import type { AppPorts } from '../ports.js'
import { coalesced, growingTimeout, retryTransient } from '../timing.js'
import { FencedError } from './fence.js'
import type { Shard } from './shard.js'

/** A read for many groups waits for its slowest range; after this time each head is read alone. */
const SHARED_READ_OPTIONS = { timeout: 500 }

/**
 * Shows that no other host has taken a step in a group, with one read for all queries of a tick, like ReadIndex in Raft.
 *
 * Every claim writes the app's epoch row, after its head and before its first step. So if a group's head was ours when it
 * was read after some version of that row, no other claim has taken a step for as long as the row has this version.
 */
export class OwnershipChecker {
  isClosed = false
  readonly #ports: AppPorts
  readonly #epochKey: RowKey
  /** The version of the epoch row after which the head was last found to be ours. */
  readonly #epochs = new WeakMap<Shard, number>()
  #waiting = new Map<Shard, (() => void)[]>()

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.#epochKey = keys.epoch(app)
  }

  /** Resolves after a write of the epoch row that began after the call. */
  readonly announceClaim = coalesced(async () => {
    const put = (tries: number) => this.#ports.db.put(this.#epochKey, null, { codec: 'msgpack', ...growingTimeout(tries) })
    await retryTransient(this.#ports, () => !this.isClosed, put)
  })

  /** Calls `action` if no other claim had taken a step at some moment after this call; else ends the group. */
  confirm(shard: Shard, action: () => void): void {
    if (this.#waiting.size === 0) this.#ports.clock.defer(() => void this.#runRound())
    if (this.#waiting.get(shard)?.push(action) === undefined) this.#waiting.set(shard, [action])
  }

  /** The head of each group. A range without a leader holds up the others only for a moment. */
  readShardRecords(shards: readonly { readonly key: ShardKey }[]): Promise<ShardRecord | undefined>[] {
    const { db } = this.#ports
    const recordKeys = shards.map(({ key }) => keys.shardRecord(key))
    const sharedRead = db.getMany<ShardRecord>(recordKeys, SHARED_READ_OPTIONS).catch(() => null)
    return recordKeys.map((key, at) => sharedRead.then((all) => (all === null ? db.get<ShardRecord>(key) : all[at])))
  }

  async #runRound(): Promise<void> {
    const waiting = this.#waiting
    this.#waiting = new Map()
    const confirmed = (shard: Shard) => {
      for (const action of waiting.get(shard)!) if (shard.phase !== 'ended') action()
    }
    const epoch = (await this.#ports.db.getEntry(this.#epochKey, SHARED_READ_OPTIONS).catch(() => undefined))?.version
    const unconfirmed: Shard[] = []
    for (const shard of waiting.keys()) {
      if (epoch !== undefined && this.#epochs.get(shard) === epoch) confirmed(shard)
      else unconfirmed.push(shard)
    }
    for (const [at, read] of this.readShardRecords(unconfirmed).entries()) {
      const shard = unconfirmed[at]!
      read
        .catch(async () => (await shard.fence.readRecord())?.value)
        .then((record) => {
          if (record?.claimId !== shard.fence.claimId) throw new FencedError(record)
          if (epoch !== undefined) this.#epochs.set(shard, epoch)
          confirmed(shard)
        })
        .catch(shard.end)
    }
  }
}
