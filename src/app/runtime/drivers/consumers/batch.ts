import { type ConsumerDefinition, sourceEntity } from '../../../model/consumer/consumer.js'
import { withAppFormat } from '../../../model/entity/app-format.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import type { Snapshot } from '../../../model/entity/rows.js'
import { expectLoadable } from '../../../model/entity/state/loadable.js'
import { decode } from '../../../model/entity/values/values.js'
import { trimmedError } from '../../base/log.js'
import type { Shard } from '../../owner/shard.js'
import type { DeliveredCommit, EncodedCommit } from '../../storage/consumers/items.js'

/**
 * Whether the handler gets a commit. One without events is only for a consumer `withState`, but may have been read or
 * dead-lettered for that option before a deploy removed it.
 */
export function isDelivered({ withState }: ConsumerDefinition, { bytes, state }: EncodedCommit): boolean {
  return withState || state === undefined || decode<DeliveredCommit>(bytes).events !== undefined
}

/**
 * Decodes the commits that a consumer has read from its source entity type, into the objects that its handler gets.
 * Each call of the handler gets new ones, because it may change them. Loading a state runs the source's migrations.
 *
 * @throws HoldfastError if this host's definition of the source cannot load a state.
 */
export function decodeBatch(shard: Shard, commits: readonly EncodedCommit[]): object[] {
  const { withState } = shard.definition as ConsumerDefinition
  return commits.map((commit) => {
    // `restored` marks a commit with which an operator has put back an earlier state. `initial` marks a made-up commit,
    // which delivers the state that an entity had when the consumer started.
    const { timeMs, events = [], deleted, restored, initial } = decode<DeliveredCommit>(commit.bytes)
    const common = {
      id: commit.id,
      revision: commit.revision,
      timestamp: timeMs,
      events,
      ...(restored && { restored: true }),
    }
    if (deleted) return { ...common, deleted }
    return withState ? { ...common, ...(initial && { initial }), state: loadState(shard, commit, timeMs) } : common
  })
}

/** The state is stored as a snapshot, so it is loaded like an entity whose log has only that snapshot. */
function loadState(shard: Shard, { id, revision, state }: EncodedCommit, timeMs: number): unknown {
  const { ports, router } = shard.host
  const { source } = shard.definition as ConsumerDefinition
  const entity = sourceEntity(shard.key.app, source, id)
  // No state was stored with this commit. That is reported like history that has been deleted, or trimmed.
  if (state === undefined)
    throw trimmedError(entity, revision, 'it was dead-lettered before the consumer had withState, so skip it')
  const snapshot = decode<Snapshot>(state)
  const tail = { snapshot, commits: [], revision, timeMs, snapshotBytes: state.length, commitBytes: 0 }
  expectLoadable(source, entity, tail, router.directory.entityTypes.get(source.type))
  const hosted = withAppFormat(source, () => router.directory.format)
  return new EntityMachine(hosted, entity, tail, ports.limits).state
}
