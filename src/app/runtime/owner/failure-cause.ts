import { rootCauseOf } from '../../model/entity/calls/handler-errors.js'
import type { FailureCause } from '../base/operations.js'
import type { ShardServices } from './services.js'

interface FailedEntity {
  readonly shard: Pick<ShardServices, 'definition'>
  readonly key: { readonly id: string }
}

/**
 * Describes an error of an entity's code, for the console's error groups. `source` lets the console link to the entity.
 * It is set only for the user's entities and for runs, because the console cannot show other built-in entities.
 */
export function failureCauseOf({ shard, key }: FailedEntity, error: unknown): FailureCause {
  const { category, type } = shard.definition
  const source = category === 'entity' || category === 'workflow' ? { category, type, id: key.id } : undefined
  return { error: rootCauseOf(error), source }
}
