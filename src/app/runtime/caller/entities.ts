/**
 * The operator's calls that list, rebuild and delete entities. Changes go to the host that owns the entity.
 */
import { expectOptions } from '../../../common/base/arguments.js'
import type { ListEntitiesOptions, RebuildEntityOptions } from '../../model/app-types.js'
import { expectId } from '../../model/entity/definition.js'
import { shardNumber } from '../../model/entity/rows.js'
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
