/** Remembers which commits of an entity its restores have undone, so that a retry of their calls is refused. */
import type { LastRestore, Restore, RestoreSource } from '../rows.js'

/** Beyond this, the two oldest restores count as one. That refuses more retries than necessary, but never fewer. */
const EARLIER_RESTORES_MAX = 15

/** Returns what an entity remembers after one more restore. */
export function withRestore(last: LastRestore | undefined, restore: Restore): LastRestore {
  if (last === undefined) return restore
  const { earlier = [], ...previous } = last
  const all = [...earlier, previous]
  if (all.length <= EARLIER_RESTORES_MAX) return { ...restore, earlier: all }
  return { ...restore, earlier: [merge(all[0]!, all[1]!), ...all.slice(2)] }
}

function merge(first: Restore, second: Restore): Restore {
  const revision = Math.min(first.source.revision, second.source.revision)
  const timeMs = Math.min(first.source.timeMs, second.source.timeMs)
  return { revision: second.revision, source: { revision, timeMs } }
}

/**
 * Whether a commit lies between a restore and the commit that it has copied. An unknown commit may be any. The time
 * counts too, because a backup may come from a history in which the same revisions were other commits.
 */
export function mayBeUndone(last: LastRestore, commit: RestoreSource | undefined): boolean {
  if (commit === undefined) return true
  return [last, ...(last.earlier ?? [])].some(
    ({ revision, source }) =>
      commit.revision < revision && (commit.revision > source.revision || commit.timeMs > source.timeMs),
  )
}
