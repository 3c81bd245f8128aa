import { assert } from '../../../src/common/base/assert.js'
import type { RangeId, StorageId } from '../../../src/common/base/ids.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { encodeBatch } from '../../../src/store/storage/state/encode-batch.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'

/**
 * Makes a replica diverge by storing a record, with valid checksums, that no Raft entry wrote. The node must be down.
 * Its last checkpoint must cover the record that the new one shadows, or replay would load the original into the cache.
 */
export function injectDivergentRecord(
  cluster: SimCluster,
  at: { readonly node: number; readonly range: RangeId; readonly storage: StorageId },
  record: StateRecord,
): void {
  const node = cluster.node(at.node)
  assert(!node.isUp, 'stop the node before tampering with its state', at.node)
  cluster.markTampered(at.node, at.range)
  const { db } = node.disk
  db.isTampered = true
  db.batch(encodeBatch({ records: [{ storage: at.storage, record }], changeLogs: [] }, null).puts, () => {})
}
