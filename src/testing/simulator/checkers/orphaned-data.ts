import type { StorageId } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import { decodeRecordKey, rangeOfChangeLogKey } from '../../../store/storage/state/keys.js'
import type { SimNode } from '../node.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'

/**
 * Looks for leaked data in a node's state database. An MVCC record must lie in a span and under a storage id (key
 * prefix) of one of the node's replicas. A change log record must belong to the range of such a replica, or to an
 * ancestor whose log it inherited in a split. Returns a description of the first leak, or null.
 */
export function findOrphanedData({ disk, store, endpoint }: SimNode): string | null {
  const replicas = [...(store?.replicas ?? [])]
  const ranges = new Set(replicas.flatMap(({ range, changeLogs }) => [range, ...changeLogs]))
  for (const physical of disk.db.keys()) {
    const storage = storageOf(physical) as StorageId
    if (storage === CHANGE_LOG_STORAGE) {
      const range = rangeOfChangeLogKey(physical)
      if (!ranges.has(range)) return `${endpoint} has a change log of range ${range}, which none of its replicas needs`
      continue
    }
    const { key } = decodeRecordKey(physical)
    const isHeld = replicas.some(({ storages }) =>
      storages.some((each) => each.storage === storage && contains(each.span, key)),
    )
    if (!isHeld)
      return `${endpoint} has ${JSON.stringify(key)} under storage id ${storage}, which belongs to no replica`
  }
  return null
}
