/** Selects commits from an entity's log. The rows that it reads follow the commits that it yields, not the log's length. */
import type { StoredCommit } from '../../src/app/model/entity/log/commit.js'
import { type EntityKey, keys } from '../../src/app/model/entity/rows.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import { rowsNewestFirst, rowsOldestFirst } from '../../src/app/runtime/base/log.js'
import type { Holdfast } from '../../src/client/index.js'

export interface CommitSelection {
  /** The revisions in `(after, upTo]`. */
  readonly after: number
  readonly upTo: number
  readonly isReverse: boolean
  /** It may be infinite. */
  readonly limit: number
}

export async function* readCommits(
  db: Holdfast,
  key: EntityKey,
  { after, upTo, isReverse, limit }: CommitSelection,
): AsyncGenerator<{ revision: number; commit: StoredCommit }> {
  if (upTo <= after) return
  // A commit has at most one snapshot.
  const rows = isReverse
    ? rowsNewestFirst(db, key, { upTo })
    : rowsOldestFirst(db, key, { after, upTo, limit: 2 * limit })
  let count = 0
  for await (const { rowType, revision, bytes } of rows) {
    if (revision <= after) return
    if (rowType !== 'commit') continue
    yield { revision, commit: decode<StoredCommit>(bytes) }
    count++
    if (count === limit) return
  }
}

/** Returns the last revision up to `upTo` that is older than `timeMs`, or is no longer kept. Times never decrease along a log. */
export async function lastRevisionBefore(
  db: Holdfast,
  key: EntityKey,
  { timeMs, upTo }: { timeMs: number; upTo: number },
): Promise<number> {
  let low = 0
  let high = upTo
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    const commit = await db.get<StoredCommit>(keys.commit(key, middle))
    if (commit === undefined || commit.timeMs < timeMs) low = middle
    else high = middle - 1
  }
  return low
}
