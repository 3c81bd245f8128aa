import { HoldfastError } from '../../../common/base/errors.js'
import type { BatchOperation, Entry } from '../../../client/types.js'
import { type ShardKey, type ShardRecord, keys, type RowWrite } from '../../entity/rows.js'
import { ShardSummary } from '../../entity/shard-summary.js'
import { encode } from '../../entity/values.js'
import type { AppPorts } from '../ports.js'
import { growingTimeout, retryTransient } from '../timing.js'

/** Another claim owns the group, or one with a higher shape did. */
export class FencedError extends Error {
  override readonly name = 'Fenced'
  readonly record: ShardRecord | undefined

  constructor(record: ShardRecord | undefined) {
    super(`the group was claimed by ${record?.claimId ?? 'another host'}`)
    this.record = record
  }
}

/** The last commits of the previous owner may come between the read of the head and its write. */
const CLAIM_ATTEMPTS_MAX = 5

/**
 * One claim of a group. Every batch checks the version of the group's head and rewrites it. So once a claim is
 * acknowledged no batch of an earlier one is applied, however long its process was paused: what the owner then reads
 * and keeps in memory is the truth, until one of its own batches is refused.
 */
export class Fence {
  readonly claimId: string
  /** The claim has ended: calls to the store are no longer repeated. */
  hasEnded = false
  /** As of the last batch that was sent. */
  summary: ShardSummary
  readonly #ports: AppPorts
  readonly #shard: ShardKey
  readonly #schemaVersion: number
  readonly #isWanted = () => !this.hasEnded
  #sequence = 0
  #recordVersion = 0

  /** `by` is never used for another claim. */
  constructor(ports: AppPorts, shard: ShardKey, { claimId, schemaVersion }: Pick<ShardRecord, 'claimId' | 'schemaVersion'>) {
    this.summary = new ShardSummary(shard)
    this.#ports = ports
    this.#shard = shard
    this.claimId = claimId
    this.#schemaVersion = schemaVersion
  }

  /** @throws Fenced */
  async claim(): Promise<void> {
    let found = await this.readRecord()
    for (let attempt = 0; attempt < CLAIM_ATTEMPTS_MAX && !this.hasEnded; attempt++) {
      if (found !== undefined && found.value.schemaVersion > this.#schemaVersion) break
      this.#sequence = found?.value.sequence ?? 0
      this.#recordVersion = found?.version ?? 0
      this.summary = new ShardSummary(this.#shard, found?.value)
      const conflict = await this.#tryCommit([])
      if (conflict === null) return
      found = conflict
    }
    throw new FencedError(found?.value)
  }

  /**
   * Writes the rows, each key at most once. One call at a time.
   * @throws Fenced. The rows may have been written before the other claim.
   */
  async commit(rows: readonly RowWrite[]): Promise<void> {
    const conflict = await this.#tryCommit(rows)
    if (conflict !== null) throw new FencedError(conflict?.value)
  }

  readRecord(): Promise<Entry<ShardRecord> | undefined> {
    return retryTransient(this.#ports, this.#isWanted, (attempt) => {
      return this.#ports.db.getEntry<ShardRecord>(keys.shardRecord(this.#shard), growingTimeout(attempt))
    })
  }

  /** Returns null, or the head that was in the way. */
  async #tryCommit(rows: readonly RowWrite[]): Promise<Entry<ShardRecord> | undefined | null> {
    const { db } = this.#ports
    const record: ShardRecord = { claimId: this.claimId, sequence: ++this.#sequence, schemaVersion: this.#schemaVersion, ...this.summary.stored }
    const recordKey = keys.shardRecord(this.#shard)
    const operations: BatchOperation[] = [
      { check: recordKey, ifVersion: this.#recordVersion },
      operationOf({ key: recordKey, value: encode(record) }),
      ...rows.map(operationOf),
    ]
    try {
      // Repeated word for word: any copy may be the one that is applied, and the check lets only one through.
      const written = await retryTransient(this.#ports, this.#isWanted, (attempt) =>
        db.batch(operations, growingTimeout(attempt)),
      )
      this.#recordVersion = written.version
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
      const found = await this.readRecord()
      if (found?.value.claimId !== record.claimId || found.value.sequence !== record.sequence) return found
      this.#recordVersion = found.version
    }
    return null
  }
}

export function operationOf({ key, value }: RowWrite): BatchOperation {
  return value === null ? { delete: key } : { put: key, value, codec: 'msgpack', raw: true }
}
