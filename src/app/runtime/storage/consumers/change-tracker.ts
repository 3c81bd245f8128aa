import type { Change } from '../../../../client/types.js'
import { onAbort } from '../../../../common/base/abort.js'
import { commitAt, type ShardPosition } from '../../../model/consumer/partition.js'
import { type RowKey, type ShardRecord, shardOfRow } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'

/** A tracker stops at this many entities. What it has collected until then remains valid. */
const ENTITIES_MAX = 100_000

/** What has changed in one source shard. */
export interface ShardChanges {
  /** How far a consumer has got once it has all these changes: the store version, and the shard's count of changes. */
  end: ShardPosition
  /** The revision of the first new commit of each changed entity. */
  readonly firstRevisions: Map<string, number>
}

type Watch = (signal: AbortSignal) => AsyncIterable<{ changes: readonly Change<Uint8Array>[]; cursor: string }>

/**
 * Records which entities change while a consumer catches up by scanning.
 *
 * After the scan, the consumer watches from a cursor that it took before the scan. If the scan was slow, that cursor
 * has expired. Instead of scanning everything again, the consumer then reads only the entities recorded here, and
 * watches from this tracker's newer cursor.
 */
export class ChangeTracker {
  /** The changes between the starting cursor and `cursor`, by shard number. */
  readonly shards = new Map<number, ShardChanges>()
  cursor: string
  readonly #stop = new AbortController()
  #entities = 0

  /** `watch` must start at the cursor `from`. */
  constructor(from: string, watch: Watch, signal: AbortSignal) {
    this.cursor = from
    const unsubscribe = onAbort(signal, () => this.stop())
    if (signal.aborted) this.stop()
    // After an error the cursor just stays behind. If the error persists, the consumer's own watch reports it.
    this.#follow(watch).then(unsubscribe, unsubscribe)
  }

  /** Ends the watch. `shards` and `cursor` no longer change. */
  stop(): void {
    this.#stop.abort()
  }

  async #follow(watch: Watch): Promise<void> {
    const { signal } = this.#stop
    for await (const { changes, cursor } of watch(signal)) {
      if (signal.aborted || this.#entities >= ENTITIES_MAX) return
      for (const change of changes) if (!change.deleted) this.#add(change.key as RowKey, change.value, change.version)
      this.cursor = cursor
    }
  }

  #add(key: RowKey, value: Uint8Array, version: number): void {
    const { number } = shardOfRow(key)
    const shard = this.shards.getOrInsertComputed(number, () => ({
      end: { after: 0, changes: 0 },
      firstRevisions: new Map(),
    }))
    // A key of one element belongs to the shard's record, which is rewritten with every batch of commits.
    if (key.length === 1) shard.end = { after: version, changes: decode<ShardRecord>(value).changes ?? 0 }
    const commit = commitAt(key)
    if (commit === null) return
    const known = shard.firstRevisions.get(commit.id)
    if (known === undefined) this.#entities++
    shard.firstRevisions.set(commit.id, Math.min(commit.revision, known ?? commit.revision))
  }
}
