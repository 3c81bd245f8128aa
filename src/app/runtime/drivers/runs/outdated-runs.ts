import { HoldfastError } from '../../../../common/base/errors.js'
import { shardNumber } from '../../../model/entity/rows.js'
import { RUN_FORMAT } from '../../../model/entity/run-format.js'
import { readTail } from '../../base/log.js'
import type { Shard } from '../../owner/shard.js'

/**
 * Whether a run has an earlier format. No host will continue it, so nothing may wait for its end (decision 0118). Such a
 * run can be deleted while it is open, so a missing run counts too.
 */
export async function isOutdatedRun(
  reader: Shard,
  { workflow, id }: { workflow: string; id: string },
  { mayBeStarting = false } = {},
): Promise<boolean> {
  const { ports, router } = reader.host
  const { app, entityTypes } = router.directory
  const shards = entityTypes.get(workflow)?.shards
  if (shards === undefined) return false
  try {
    const { tail } = await reader.fetch(() =>
      readTail(ports.db, { shard: [app, workflow, shardNumber(id, shards)], id }),
    )
    return tail === null ? !mayBeStarting : tail.snapshot.schemaVersion < RUN_FORMAT
  } catch (error) {
    // A run that cannot be read is reported by its own shard, and must not stop this one.
    if (error instanceof HoldfastError) return false
    throw error
  }
}
