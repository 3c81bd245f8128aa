import { entityName, keys, type RowKey } from '../../../model/entity/rows.js'
import { CHILD_ID_PREFIX } from '../../../model/workflow/child-protocol.js'
import type { RunContext } from '../../../model/workflow/commands.js'
import { withEffects } from '../../../model/workflow/effects.js'
import { isReportDue } from '../../../model/workflow/outgoing.js'
import type { RunEntityState } from '../../../model/workflow/run.js'
import type { Shard } from '../../owner/shard.js'

/**
 * Makes the children that became stuck under release 0.2.0 tell their parents. Nothing else would load them. They are
 * loaded one at a time, since this is not urgent.
 */
export async function reportStuckChildren(shard: Shard): Promise<void> {
  const { bufferedEntries = [], counts } = shard.fence.summary.stored
  if (!counts?.stuck) return
  const ids = new Set<string>()
  const consider = (id: string) => {
    if (id.startsWith(CHILD_ID_PREFIX)) ids.add(id)
  }
  for (const entry of bufferedEntries) if (entry[0] === 'status' && entry[1] === 'stuck') consider(entry[3])
  await shard.fetch(async () => {
    const prefix = keys.index(shard.key, 'status', 'stuck')
    for await (const { key } of shard.host.ports.db.scan({ prefix, keysOnly: true }))
      consider((key as RowKey).at(-1) as string)
  })
  for (const id of ids) {
    await shard.load(id)
    if (shard.phase !== 'owned') return
    const activation = shard.activation(id)
    activation.whenLoaded(() => {
      const run = (activation.machine?.state as RunEntityState | undefined)?.run
      if (run !== undefined && isReportDue(entityName(activation.key), run))
        activation.step((ctx: RunContext) => withEffects(ctx, () => {}))
    })
  }
}
