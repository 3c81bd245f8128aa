import { encode } from '../../../model/entity/values/values.js'
import type { Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'

/** Ends an entity's suspension and quarantine for an operator, and retries its failing handlers at once. */
export function resumeEntity(activation: Activation, respond: Respond): void {
  activation.clearSuspension()
  activation.reload()
  activation.shard.commits.afterCommit(() => respond({ type: 'outcomes', outcomes: [encode({})] }))
}
