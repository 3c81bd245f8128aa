import type { Version } from '../../../common/base/ids.js'
import { bytesOfChange, type StoredChange } from '../../../common/protocol/changes.js'

/** All changes of a span above some version and up to `upTo`. */
export interface ChangePage {
  readonly changes: readonly StoredChange[]
  readonly upTo: Version
}

/**
 * Builds a page from as many whole commands as fit into `bytesMax`, and at least one. `all` must be complete up to
 * `upTo`. The changes of one command share a version, so a cursor could not resume in the middle of one.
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
