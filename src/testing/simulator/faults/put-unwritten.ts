import { assert } from '../../../common/base/assert.js'
import type { RangeId, StorageId } from '../../../common/base/ids.js'
import type { StateRecord } from '../../../store/kv/types.js'
import { encodeBatch } from '../../../store/storage/state/encode-batch.js'
import type { SimCluster } from '../cluster.js'

/**
 * Adds a record that no entry has written to the state of a replica, with correct checksums. The node must be down, and
 * its last checkpoint must cover the record that is hidden by this: otherwise replay would bring that one into the
 * cache.
 */
export function putUnwritten(
  cluster: SimCluster,
  at: { readonly node: number; readonly range: RangeId; readonly storage: StorageId },
  record: StateRecord,
): void {
  const node = cluster.node(at.node)
  assert(!node.isUp, 'the state of a node that runs is altered', at.node)
  cluster.alters(at.node, at.range)
  const { db } = node.disk
  db.isAltered = true
  db.batch(encodeBatch({ records: [{ storage: at.storage, record }], changeLogs: [] }, null).puts, () => {})
}
