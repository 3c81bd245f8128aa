/** Finds the keys of a run's rows, for the code that deletes them in batches. */
import type { RowKey } from '../../../model/entity/rows.js'
import type { Shard } from '../../owner/shard.js'

/** This many deletes fit into one store batch, together with the run's index entries and the shard record. */
export const ERASED_ROWS_MAX = 900

/** The promise never settles if the shard is no longer owned. */
export function readKeys(shard: Shard, span: { start: RowKey; end: RowKey; limit: number }): Promise<RowKey[]> {
  return shard.fetch(() =>
    Array.fromAsync(shard.host.ports.db.scan({ ...span, keysOnly: true }), ({ key }) => key as RowKey),
  )
}
