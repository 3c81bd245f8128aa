import { encode } from '../../../model/entity/values/values.js'
import type { Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'

/** Ends an entity's suspension and quarantine. The reload applies that, and retries failing handlers at once. */
export function resumeEntity(activation: Activation, respond: Respond): void {
  activation.clearSuspension()
  activation.reload()
  activation.shard.commits.afterCommit(() => respond({ type: 'outcomes', outcomes: [encode({})] }))
}
