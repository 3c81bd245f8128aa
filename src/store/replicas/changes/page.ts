import type { Version } from '../../../common/base/ids.js'
import { bytesOfChange, type StoredChange } from '../../../common/protocol/changes.js'

/** All changes of a span above some version and up to `upTo`. */
export interface ChangePage {
  readonly changes: readonly StoredChange[]
  readonly upTo: Version
}

/**
 * The first commands that fit into `bytesMax`, at least one. `all` is complete up to `upTo`. The changes of a command
 * share their version, so a page that ended between them could not be continued.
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
    if (bytes > bytesMax && completeCount > 0) return { changes: changes.slice(0, completeCount), upTo: changes[completeCount - 1]!.version }
    changes.push(change)
  }
  return { changes, upTo }
}
