/** Lets an operator repair an entity without running it. "Offline" means that it serves no requests meanwhile. */

import { invalidArgument } from '../../../../common/base/arguments.js'
import { failure, failureOf, type HostReply, type Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'

export interface OfflineRepair<Stored> {
  /** Reads from the store, which by then has all of the entity's transitions. It is repeated after a transient error. */
  read(): Promise<Stored>
  /** Records the repair's transitions, and returns the encoded outcome. If it throws, it must have recorded nothing. */
  apply(stored: Stored): Uint8Array
}

/**
 * Runs an operator's repair on an entity's stored log instead of its state in memory, because the entity may be suspended
 * or impossible to load. Other requests wait meanwhile, and the entity is loaded again afterwards.
 */
export function repairOffline<Stored>(activation: Activation, repair: OfflineRepair<Stored>, respond: Respond): void {
  const { shard } = activation
  const { definition } = shard
  if (!definition.isUserCode) return respond(failure(invalidArgument('the type', definition.type, 'an entity type')))

  const finish = (reply: HostReply) => {
    activation.reload()
    shard.afterConfirmedCommit(() => respond(reply))
  }
  const replyTo = (stored: Stored): HostReply => {
    try {
      return { type: 'outcomes', outcomes: [repair.apply(stored)] }
    } catch (error) {
      return failureOf(error)
    }
  }
  activation.unload()
  shard.commits.afterCommit(() =>
    shard.read(() => repair.read(), {
      done: (stored) => finish(replyTo(stored)),
      failed: (error) => finish(failureOf(error)),
    }),
  )
}
