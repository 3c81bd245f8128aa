import type { CallOptions, Entry } from '../../../client/types.js'
import { RANGE_BY_RANGE } from '../../../common/base/range-by-range.js'
import { keys, type RowKey, type ShardKey, type ShardRecord } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'
import { coalesced, growingTimeout, retryTransient } from '../base/timing.js'
import type { Directory } from '../routing/directory.js'
import { FencedError } from './fence.js'
import type { ShardServices } from './services.js'

/** A multi-shard read is as slow as its slowest range. After this timeout, each shard record is read separately. */
const SHARED_READ_OPTIONS = { timeout: 500, ...RANGE_BY_RANGE }

/** What a host reads just before it claims a shard. */
export interface PreparedClaim {
  /** Undefined if the shard has never been claimed. */
  readonly record: Entry<ShardRecord> | undefined
}

/**
 * Makes queries from memory linearizable, by confirming that no other host has committed to the shard. Like ReadIndex
 * in Raft, one store read confirms all queries of an event loop tick.
 *
 * A host owns a shard while the shard's record names its claim. To save reading that record for each shard, the app has
 * one *epoch* row. Every claim rewrites it, after writing the shard record and before running any command. Suppose that
 * we read the epoch row and then find our own claim in the shard record. As long as the epoch row keeps that version, no
 * other claim can have run a command. So usually only the epoch row has to be read.
 */
export class OwnershipChecker {
  isClosed = false
  readonly #ports: AppPorts
  readonly #directory: Directory
  readonly #epochKey: RowKey
  /** For each shard, the version of the epoch row that we had read when its record last showed our claim. */
  readonly #epochs = new WeakMap<ShardServices, number>()
  #waiting = new Map<ShardServices, (() => void)[]>()

  constructor(ports: AppPorts, directory: Directory) {
    this.#directory = directory
    this.#ports = ports
    this.#epochKey = keys.epoch(directory.app)
  }

  /**
   * Reads a shard's record, and checks that its app exists. That check only avoids writing a record into a deleted app.
   * It is `announceClaim` that reliably stops the hosts of such an app.
   *
   * @throws AppDeletedError
   */
  async prepareClaim(shard: ShardKey, options: CallOptions): Promise<PreparedClaim> {
    const [record] = await Promise.all([
      this.#ports.db.getEntry<ShardRecord>(keys.shardRecord(shard), options),
      this.#directory.incarnation?.expectCurrent(options),
    ])
    return { record }
  }

  /** Rewrites the epoch row, if this host may still run the app. Resolves after a write that started after this call. */
  readonly announceClaim = coalesced(async () => {
    const writes = [...this.#directory.whileHostable, { put: this.#epochKey, value: null }]
    const put = (tries: number) => this.#ports.db.batch(writes, { codec: 'msgpack', ...growingTimeout(tries) })
    await retryTransient(this.#ports, () => !this.isClosed, put)
    // Find out whether an operator has paused or resumed the app, which ends the claim. `pauseRecoveredApps` relies on
    // this read following the write.
    await retryTransient(this.#ports, () => !this.isClosed, this.#directory.pause.refresh)
  })

  /**
   * Calls `action` once a read started after this call shows that no other claim has taken a transition. If the shard
   * has been claimed by another host, ends the local claim instead.
   */
  confirm(shard: ShardServices, action: () => void): void {
    if (this.#waiting.size === 0) this.#ports.clock.defer(() => void this.#runRound())
    this.#waiting.getOrInsert(shard, []).push(action)
  }

  /** Reads the record of each shard. A range without a leader delays the other results only briefly. */
  readShardRecords(shards: readonly { readonly key: ShardKey }[]): Promise<ShardRecord | undefined>[] {
    const { db } = this.#ports
    const recordKeys = shards.map(({ key }) => keys.shardRecord(key))
    const sharedRead = db.getMany<ShardRecord>(recordKeys, SHARED_READ_OPTIONS).catch(() => null)
    return recordKeys.map((key, at) => sharedRead.then((all) => (all === null ? db.get<ShardRecord>(key) : all[at])))
  }

  async #runRound(): Promise<void> {
    const waiting = this.#waiting
    this.#waiting = new Map()
    const confirmed = (shard: ShardServices) => {
      for (const action of waiting.get(shard)!) if (shard.phase !== 'ended') action()
    }
    const epoch = (await this.#ports.db.getEntry(this.#epochKey, SHARED_READ_OPTIONS).catch(() => undefined))?.version
    const unconfirmed: ShardServices[] = []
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
