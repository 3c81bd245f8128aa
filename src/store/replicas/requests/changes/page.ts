import type { Version } from '../../../../common/base/ids.js'
import type { LimitValues } from '../../../../common/base/limits.js'
import { compareEnds } from '../../../../common/base/span.js'
import {
  bytesOfChange,
  type ChangesReplyBody,
  countPerMessage,
  type StoredChange,
} from '../../../../common/protocol/changes.js'

/** One reply to a watcher: every change to the watched keys after the requested version, up to version `upTo`. */
export interface ChangePage {
  readonly changes: readonly StoredChange[]
  readonly upTo: Version
}

/**
 * Builds a page from `all`, which must hold every change up to `upTo`, in version order. If they exceed `bytesMax`, the
 * page ends early, with a lower `upTo`.
 *
 * The changes of one write command share a version, and a watcher can resume only after a version. So a page never ends
 * within a command, and it includes the first command however large that is.
 */
export function pageOf(
  all: Iterable<StoredChange>,
  { upTo, bytesMax }: { readonly upTo: Version; readonly bytesMax: number },
): ChangePage {
  const changes: StoredChange[] = []
  let completeCount = 0
  let bytes = 0
  for (const change of all) {
    if (change.version !== changes.at(-1)?.version) completeCount = changes.length
    bytes += bytesOfChange(change)
    if (bytes > bytesMax && completeCount > 0)
      return { changes: changes.slice(0, completeCount), upTo: changes[completeCount - 1]!.version }
    changes.push(change)
  }
  return { changes, upTo }
}

/**
 * Cuts the changes of a page to the size of a message. Only a page with a single version can be larger: transactions
 * get their versions from their home ranges, so any number of them may share one.
 */
export function fitIntoMessage(
  changes: readonly StoredChange[],
  limits: LimitValues,
): Pick<ChangesReplyBody, 'changes' | 'resumeKey'> {
  if (changes[0]?.version !== changes.at(-1)?.version || countPerMessage(changes, limits) === changes.length)
    return { changes, resumeKey: null }
  const byKey = changes.toSorted((a, b) => compareEnds(a.key, b.key))
  const count = countPerMessage(byKey, limits)
  return { changes: byKey.slice(0, count), resumeKey: byKey[count]!.key }
}
