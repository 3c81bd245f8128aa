import type { StorageId } from '../../../common/base/ids.js'
import { contains } from '../../../common/range/span.js'
import { decodeRecordKey, rangeOfChangeLogKey } from '../../../store/storage/state/keys.js'
import { JOURNAL, storageOf } from '../faults/state-damage.js'
import type { SimNode } from '../node.js'

/**
 * A record in a node's state database that does not belong to the state of any of its replicas, or to a journal that
 * they may need; null if there is none.
 */
export function leftoverOn({ disk, store, place }: SimNode): string | null {
  const replicas = [...(store?.replicas ?? [])]
  const ranges = new Set(replicas.flatMap(({ range, changeLogs }) => [range, ...changeLogs]))
  for (const physical of disk.db.keys()) {
    const storage = storageOf(physical) as StorageId
    if (storage === JOURNAL) {
      const range = rangeOfChangeLogKey(physical)
      if (!ranges.has(range)) return `${place} has a journal of range ${range}, which nobody there needs`
      continue
    }
    const { key } = decodeRecordKey(physical)
    const isHeld = replicas.some(({ storages }) =>
      storages.some((each) => each.storage === storage && contains(each.span, key)),
    )
    if (!isHeld) return `${place} has ${JSON.stringify(key)} under storage id ${storage}, which is nobody's state`
  }
  return null
}
