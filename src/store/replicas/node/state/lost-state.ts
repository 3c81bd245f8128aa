import type { Logger } from '../../../../common/base/ports.js'
import type { ReplyError } from '../../../../common/protocol/requests.js'
import type { Checkpoint } from '../../../storage/types.js'
import { isSoleVoter } from '../../base/configuration.js'
import { failure } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'
import type { Routes } from '../index/routes.js'

// Log messages and errors for a replica whose state, its applied data in LevelDB, is missing or corrupt.

/** Like `isSoleVoter`, for the replica that a checkpoint describes. */
export function isSoleVoterIn({ replica, bookkeeping }: Checkpoint): boolean {
  const voters = bookkeeping.descriptor.replicas.filter(({ role }) => role !== 'learner')
  return voters.length > 0 && voters.every((voter) => voter.replica === replica)
}

/** Logs for the operator that part of the state is corrupt and has no other copy, and what to do. */
export function logUnrepairableState(logger: Logger, { range, id }: Replica, reason: string): void {
  const message =
    'part of a range is corrupt, and no other node has a copy: requests for the corrupt part fail with DATA_LOSS, all others are served. ' +
    'Restore the data directory from a copy, or write the values again'
  logger.log('error', message, { range, replica: id, reason })
}

/** Logs for the operator that a replica has lost its state, and what happens next. */
export function logLostState(
  logger: Logger,
  replica: Replica,
  { reason, isRepairable }: { readonly reason: string; readonly isRepairable: boolean },
): void {
  const message = isSoleVoter(replica)
    ? 'the state of a range is lost: it has no other replica to fetch it from, so it is not served until the data directory is ' +
      'restored from a copy'
    : isRepairable
      ? 'a replica has lost part of its state, which is fetched from other replicas'
      : 'a replica has lost its state, a snapshot will replace it'
  logger.log('error', message, { range: replica.range, replica: replica.id, reason })
}

/** The error with which a replica that has no state rejects requests. It includes a route to the leader. */
export function noStateError(replica: Replica, routes: Pick<Routes, 'of'>): ReplyError {
  const message = isSoleVoter(replica)
    ? `the state of range ${replica.range} is lost, and it has no other replica to fetch it from`
    : `range ${replica.range} has no state on this node yet`
  return failure('NOT_LEADER', message, { routes: routes.of(replica) })
}
