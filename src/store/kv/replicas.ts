import type { Descriptor } from '../../common/base/descriptor.js'
import type { ReplicaId } from '../../common/base/ids.js'
import type { Outcome, ReplicasCommand } from './types.js'

// Validates and applies membership changes to a range's descriptor. The descriptor's `epoch` counts these changes, and
// `nextReplica` is the next unused replica id. Ids are never reused, and a replica never changes its node.

/**
 * Returns the rejection for an invalid membership change, or null. Also call it before proposing: Raft uses a
 * configuration as soon as it is in the log, so a rejection at apply time would leave Raft and the descriptor in
 * disagreement.
 */
export function validateReplicaChange(
  command: ReplicasCommand,
  descriptor: Descriptor,
  isAlone: boolean,
): Outcome | null {
  if (!isAlone) return invalid('a membership change must be the only command in its entry')
  if (command.epoch !== descriptor.epoch + 1) {
    return invalid(`a membership change to epoch ${command.epoch} cannot follow epoch ${descriptor.epoch}`)
  }
  if (command.nextReplica < descriptor.nextReplica) return invalid('nextReplica must not decrease')
  const known = new Map(descriptor.replicas.map(({ replica, node }) => [replica, node]))
  const seen = new Set<ReplicaId>()
  for (const { replica, node } of command.replicas) {
    if (seen.has(replica)) return invalid(`replica ${replica} is listed twice`)
    seen.add(replica)
    const isNew = replica >= descriptor.nextReplica && replica < command.nextReplica
    if (!isNew && !known.has(replica)) return invalid(`replica id ${replica} was used before, or was never allocated`)
    if (!isNew && known.get(replica) !== node) return invalid(`replica ${replica} is on another node`)
  }
  if (!command.replicas.some(({ role }) => role === 'voter' || role === 'incoming'))
    return invalid('the change would leave no voters')
  return null
}

export function withReplicas(descriptor: Descriptor, command: ReplicasCommand): Descriptor {
  const { epoch, replicas, nextReplica } = command
  return { ...descriptor, epoch, replicas, nextReplica }
}

function invalid(reason: string): Outcome {
  return { kind: 'invalid', reason }
}
