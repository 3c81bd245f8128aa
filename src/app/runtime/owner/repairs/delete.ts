import { withoutState } from '../../../model/entity/lifecycle/repairs.js'
import type { LogTail } from '../../../model/entity/log/log-tail.js'
import { encode } from '../../../model/entity/values/values.js'
import { readEntity, type StoredEntity } from '../../base/log.js'
import type { Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'
import { repairOffline } from './offline-repair.js'

/**
 * Deletes the entity that existed at `revision`, for an operator. A late retry of the request therefore spares an entity
 * that has been created since.
 */
export function deleteEntity(activation: Activation, revision: number, respond: Respond): void {
  const read = () => readEntity(activation.shard.host.ports.db, activation.key)
  const apply = ({ tail }: StoredEntity) => {
    const createdRevision = tail?.snapshot.createdRevision ?? null
    const exists = tail !== null && createdRevision !== null
    const isRecreated = exists && createdRevision > revision
    if (isRecreated) return encode({})
    if (exists) recordDeletion(activation, tail)
    activation.clearSuspension()
    return encode({})
  }
  repairOffline(activation, { read, apply }, respond)
}

function recordDeletion(activation: Activation, tail: LogTail): void {
  // Without its state, the entity can also be deleted by a lower version than the one that has stored it.
  const empty = withoutState(tail)
  const machine = activation.machineAt({ ...empty, snapshot: { ...empty.snapshot, schemaVersion: 1 } })
  const transition = activation.guard.run(() => machine.transition((ctx) => ctx.delete(), activation.shard.nowMs()))
  activation.record(machine, transition)
}
