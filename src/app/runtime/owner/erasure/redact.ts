import { type ErasedCalls, type StoredCommit, startsLog } from '../../../model/entity/commit.js'
import { type EntityKey, hash, keys } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values.js'
import { rowsNewestFirst } from '../../base/log.js'
import { type CleanedShard, write } from './rows.js'

interface Redaction {
  readonly revision: number
  /** How many calls up to that revision are remembered. Older ones may have run, for all that the entity knows. */
  readonly callsMax: number
}

/**
 * Overwrites a commit with one that has no content. It must have a snapshot, and all consumers must have read it. The
 * revision stays, so watchers notice nothing.
 */
export async function redactCommit(shard: CleanedShard, entity: EntityKey, redaction: Redaction): Promise<void> {
  const key = keys.commit(entity, redaction.revision)
  const stored = await shard.fetch(() => shard.host.ports.db.getEntry<StoredCommit>(key))
  if (stored === undefined) return
  const commit = stored.value
  if (commit.erased && commit.erased.calls.length <= redaction.callsMax) return
  const calls = await shard.fetch(() => summarizeCalls(shard, entity, redaction))
  const erased = { ...calls, version: commit.erased?.version ?? stored.version }
  write(shard, [{ key, value: encode({ timeMs: commit.timeMs, erased } satisfies StoredCommit) }])
  await shard.commits.flushed()
}

async function summarizeCalls(
  { host }: CleanedShard,
  entity: EntityKey,
  { revision: upTo, callsMax }: Redaction,
): Promise<ErasedCalls> {
  const calls: number[] = []
  let afterMs = Number.MAX_SAFE_INTEGER
  for await (const { rowType, revision, bytes } of rowsNewestFirst(host.ports.db, entity, upTo)) {
    if (rowType !== 'commit') continue
    const commit = decode<StoredCommit>(bytes)
    const added = commit.erased?.calls ?? (commit.call === undefined ? [] : [hash(commit.call.id)])
    afterMs = commit.timeMs
    if (calls.length + added.length > callsMax) break
    calls.push(...added)
    if (commit.erased !== undefined) return { calls, afterMs: commit.erased.afterMs }
    if (startsLog(revision, commit)) return { calls, afterMs: -1 }
  }
  return { calls, afterMs }
}
