/**
 * The operator's calls that list, rebuild, restore and delete entities. Changes go to the host that owns the entity.
 */
import { expectOptions } from '../../../common/base/arguments.js'
import type { ListEntitiesOptions, RebuildEntityOptions } from '../../model/app-types.js'
import { expectId } from '../../model/entity/definition.js'
import { imageOf, type RestoreOutcome, type RestoreRules } from '../../model/entity/lifecycle/restore.js'
import type { LogTail } from '../../model/entity/log/log-tail.js'
import { shardNumber } from '../../model/entity/rows.js'
import { encodeChecked } from '../../model/entity/values/values.js'
import { entityExists, readTail } from '../base/log.js'
import type { EntityAddress } from '../base/messages.js'
import { entityIds } from '../storage/inspect/lists.js'
import { type AppContext, requestRepair, requireEntityType } from './built-in.js'
import { expectEntityOfRevision } from './erasure.js'

/** Implements `App.listEntities`. */
export async function* listEntities(
  context: AppContext,
  type: string,
  options: ListEntitiesOptions,
): AsyncGenerator<string> {
  expectOptions(options, { suspended: 'true or false or undefined', after: 'a string or undefined' })
  if (options.after !== undefined) expectId('after', options.after)
  const stored = await requireEntityType(context, 'entity', type)
  yield* entityIds(context.db, stored, options.suspended ? 'suspended' : 'all', options.after)
}

export async function rebuildEntity(context: AppContext, { type, id }: EntityAddress, options: RebuildEntityOptions) {
  expectOptions(options, { from: 'a positive integer or undefined', dryRun: 'true or false or undefined' })
  const { from = null, dryRun = false } = options
  await requireEntityType(context, 'entity', type)
  const request = { op: 'rebuild', type, id, from, dryRun } as const
  if (dryRun) return context.requests.query(request, context.timeoutMs).promise
  return requestRepair(context, request, `${type}/${id} may have been rebuilt`)
}

/**
 * Asks the owner of an entity to restore an earlier state. `tail` is a snapshot with the commits after it, from the
 * entity's own log or from a backup. The state after the last of them is committed as the new one.
 */
export type EntityRestorer = (
  address: EntityAddress,
  tail: LogTail,
  options: RestoreRules & { readonly dryRun: boolean },
) => Promise<RestoreOutcome>

export function entityRestorer(context: AppContext): EntityRestorer {
  return async ({ type, id }, tail, { overwrite, includeErased, dueTimers, dryRun }) => {
    await requireEntityType(context, 'entity', type)
    const image = encodeChecked('the state', imageOf(tail), context.limits)
    const request = { op: 'restore', type, id, image, overwrite, includeErased, dueTimers, dryRun } as const
    if (dryRun) return (await context.requests.query(request, context.timeoutMs).promise) as RestoreOutcome
    return (await requestRepair(context, request, `${type}/${id} may have been restored`)) as RestoreOutcome
  }
}

/** `shown` is a revision of the entity that the caller means. By default, that is whichever has the id now. */
export async function deleteEntity(context: AppContext, { type, id }: EntityAddress, shown?: number): Promise<boolean> {
  const { app, shards } = await requireEntityType(context, 'entity', type)
  const { tail, suspension } = await readTail(context.db, { shard: { app, type, number: shardNumber(id, shards) }, id })
  if (!entityExists(tail) && suspension === null) return false
  expectEntityOfRevision({ type, id }, tail, shown)
  // The request names the revision that was seen, so that a retry cannot delete an entity that was created since.
  const request = { op: 'delete', type, id, revision: tail?.revision ?? 0 } as const
  await requestRepair(context, request, `${type}/${id} may have been deleted`)
  return true
}
