import type { RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import { decodeRecordKey, rangeOfChangeLogKey, timestampOfChangeLogKey } from '../../../store/storage/state/keys.js'
import type { SimNode } from '../node.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'

/**
 * Checks that garbage collection keeps up, even under constant writes. It looks for overwritten MVCC versions and
 * request outcomes (kept to deduplicate retries) that a node still stores after their retention has expired.
 * `expiredUpTo` returns the version up to which a range's garbage should be gone. Returns a description of the first
 * such record, or null.
 */
export function findExpiredDataOn(
  { disk, store, endpoint }: SimNode,
  expiredUpTo: (range: RangeId) => Version,
): string | null {
  const replicas = [...(store?.replicas ?? [])]
  let newer = null as { readonly storage: StorageId; readonly key: string; readonly version: Version } | null
  for (const physical of disk.db.keys()) {
    const storage = storageOf(physical) as StorageId
    if (storage === CHANGE_LOG_STORAGE) {
      const range = rangeOfChangeLogKey(physical)
      const timestamp = timestampOfChangeLogKey(physical)
      if (timestamp <= expiredUpTo(range)) return `${endpoint} has outcomes of range ${range} as old as ${timestamp}`
      continue
    }
    const { key, version } = decodeRecordKey(physical)
    // A key's versions are sorted newest first, so the previous record of the same key is what replaced this one.
    const isReplaced = newer?.storage === storage && newer.key === key
    const holder = replicas.find(({ storages }) =>
      storages.some((each) => each.storage === storage && contains(each.span, key)),
    )
    if (isReplaced && holder !== undefined && newer!.version <= expiredUpTo(holder.range)) {
      return `${endpoint} has version ${version} of ${JSON.stringify(key)}, which was replaced long ago`
    }
    newer = { storage, key, version }
  }
  return null
}
