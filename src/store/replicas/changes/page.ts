import type { Version } from '../../../common/base/ids.js'
import { bytesOfChange, type StoredChange } from '../../../common/protocol/changes.js'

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
