/**
 * Blanks the oldest commit that a log keeps. A log cannot lose its last commit, because that carries the revision and
 * the time. But the commit's events and outcome may be personal data, or have passed their retention.
 *
 * The blank commit keeps hashes of the ids of the erased calls. From them, the entity can tell whether a call that
 * arrives late has already run.
 */
import { type ErasedCalls, type StoredCommit, startsLog } from '../../../model/entity/log/commit.js'
import { type EntityKey, hash, keys } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { rowsNewestFirst } from '../../base/log.js'
import { type CleanedShard, write } from './rows.js'

/** The value of `ErasedCalls.afterMs` if the hashes cover the whole log. It is earlier than any call, and is stored. */
const WHOLE_LOG = -1

interface Redaction {
  readonly revision: number
  /**
   * We keep the hashes of the last `callsMax` calls up to `revision`. A retry of an older call is refused, because we
   * cannot tell whether it ran.
   */
  readonly callsMax: number
  /** Set if the log is known to have no earlier commit, which saves a scan. */
  readonly isOldest?: boolean
}

interface NumberedCommit {
  readonly revision: number
  readonly commit: StoredCommit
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
  const isDone = commit.erased !== undefined && commit.erased.calls.length <= redaction.callsMax
  if (isDone) return
  const { revision, callsMax, isOldest } = redaction
  const calls = isOldest
    ? await summarizeCalls([{ revision, commit }], callsMax)
    : await shard.fetch(() => summarizeCalls(commitsNewestFirst(shard, entity, revision), callsMax))
  const erased = { ...calls, version: commit.erased?.version ?? stored.version }
  write(shard, [{ key, value: encode({ timeMs: commit.timeMs, erased } satisfies StoredCommit) }])
  await shard.commits.flushed()
}

async function* commitsNewestFirst({ host }: CleanedShard, entity: EntityKey, upTo: number) {
  for await (const { rowType, revision, bytes } of rowsNewestFirst(host.ports.db, entity, { upTo }))
    if (rowType === 'commit') yield { revision, commit: decode<StoredCommit>(bytes) }
}

/** Collects the hashes of call ids from the newest commit backward, and the time after which that list is complete. */
async function summarizeCalls(
  commits: AsyncIterable<NumberedCommit> | Iterable<NumberedCommit>,
  callsMax: number,
): Promise<ErasedCalls> {
  const calls: number[] = []
  let afterMs = Number.MAX_SAFE_INTEGER
  for await (const { revision, commit } of commits) {
    // A commit that was blanked before stands for all the calls whose hashes it has.
    const added = commit.erased?.calls ?? (commit.call === undefined ? [] : [hash(commit.call.id)])
    afterMs = commit.timeMs
    if (calls.length + added.length > callsMax) break
    calls.push(...added)
    if (commit.erased !== undefined) return { calls, afterMs: commit.erased.afterMs }
    if (startsLog(revision, commit)) return { calls, afterMs: WHOLE_LOG }
  }
  return { calls, afterMs }
}
