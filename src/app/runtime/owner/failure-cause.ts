import { rootCauseOf } from '../../model/entity/calls/handler-errors.js'
import type { FailureCause } from '../base/operations.js'
import type { ShardServices } from './services.js'

interface FailedEntity {
  readonly shard: Pick<ShardServices, 'definition'>
  readonly key: { readonly id: string }
}

/** Describes the failure of an entity's code for its error group. The console has no page for a built-in entity but a run. */
export function failureCauseOf({ shard, key }: FailedEntity, error: unknown): FailureCause {
  const { category, type } = shard.definition
  const source = category === 'entity' || category === 'workflow' ? { category, type, id: key.id } : undefined
  return { error: rootCauseOf(error), source }
}
