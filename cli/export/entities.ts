import { messageOf } from '../../src/app/model/entity/calls/outcome.js'
import type { EntityDefinition } from '../../src/app/model/entity/definition.js'
import { appLimits } from '../../src/app/model/entity/limits.js'
import { migrateCheckpoint } from '../../src/app/model/entity/live/migrations.js'
import type { Checkpoint } from '../../src/app/model/entity/live/types.js'
import { needsReducers, type StoredCommit } from '../../src/app/model/entity/log/commit.js'
import type { LogTail } from '../../src/app/model/entity/log/log-tail.js'
import { EntityMachine } from '../../src/app/model/entity/machine.js'
import { type EntityKey, elementsInIndex, entityName, keys, type ShardKey } from '../../src/app/model/entity/rows.js'
import { storedStateOf } from '../../src/app/model/entity/state/stored-state.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import { entityExists, type LogRow, rowsNewestFirst, tailOfRows } from '../../src/app/runtime/base/log.js'
import type { Snapshot } from '../../src/client/transactions/types.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { readLogs } from './logs.js'
import type { ExportLine } from './types.js'

export interface EntityExportOptions {
  readonly omitsEvents?: boolean
  /** The code that migrates the states. Without it, they are written as they are stored. */
  readonly definition?: EntityDefinition | undefined
}

export async function* entityLines(
  snapshot: Snapshot,
  shard: ShardKey,
  { omitsEvents, definition }: EntityExportOptions = {},
): AsyncGenerator<ExportLine> {
  for await (const item of readLogs(snapshot, shard)) {
    if (item.kind === 'commit') {
      if (!omitsEvents) for (const event of eventsOf(item.key, item.row)) yield ['events', event]
    } else if (entityExists(item.tail)) {
      const { key, tail } = item
      const version = definition?.schemaVersion ?? tail.snapshot.schemaVersion
      const state = definition === undefined ? stateOf(key, tail) : migratedStateOf(definition, key, tail)
      yield ['states', { id: key.id, version, revision: tail.revision, updatedAt: new Date(tail.timeMs), state }]
    }
  }
  for await (const { key, value } of snapshot.scan<Checkpoint>({ prefix: keys.index(shard, 'live') })) {
    const [id, suffix] = elementsInIndex<[string, 'origin'?]>(key)
    if (suffix !== undefined) continue
    const live = definition?.live ? await migratedCheckpointOf(definition, snapshot, { shard, id }, value) : value
    if (live !== null) yield ['live', { id, version: live.schemaVersion, state: live.state }]
  }
}

function eventsOf({ id }: EntityKey, { revision, bytes }: LogRow): object[] {
  const { events = [], timeMs, call } = decode<StoredCommit>(bytes)
  const time = new Date(timeMs)
  const origin = { caller: call?.caller, user: call?.user }
  return events.map(([name, data], index) => ({ id, revision, index, time, ...origin, name, data }))
}

/** Commits store what their events did to the state, so no reducer has to run (decision 0078). */
function stateOf(key: EntityKey, { snapshot, commits }: LogTail): unknown {
  if (commits.some(needsReducers)) {
    const problem = `the state of ${entityName(key)} cannot be computed without its reducers`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; see \`holdfast app check ${key.shard.app}\``)
  }
  try {
    return storedStateOf({ snapshot, commits })
  } catch (cause) {
    throw new HoldfastError('DATA_LOSS', `${entityName(key)} cannot be read: ${messageOf(cause)}`, { cause })
  }
}

function migratedStateOf(definition: EntityDefinition, key: EntityKey, tail: LogTail | null): unknown {
  return migrating(key, () => new EntityMachine(definition, key, tail, appLimits).state)
}

/** Returns null if a migration discards the live state. */
async function migratedCheckpointOf(
  definition: EntityDefinition,
  snapshot: Snapshot,
  key: EntityKey,
  checkpoint: Checkpoint,
): Promise<Checkpoint | null> {
  const { schemaVersion } = definition
  if (checkpoint.schemaVersion === schemaVersion) return checkpoint
  const { tail } = await tailOfRows(key, rowsNewestFirst(snapshot, key))
  const durableState = migratedStateOf(definition, key, tail)
  const state = migrating(key, () => migrateCheckpoint(definition, checkpoint, durableState))
  return state === null ? null : { schemaVersion, state }
}

function migrating<T>(key: EntityKey, migrate: () => T): T {
  try {
    return migrate()
  } catch (error) {
    // The machine's own error says that the entity is suspended, which an export does not bring about.
    const cause = error instanceof HoldfastError && error.code === 'SUSPENDED' ? (error.cause ?? error) : error
    const problem = `the code of --migrate cannot load ${entityName(key)}: ${messageOf(cause)}`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; correct it, or export without --migrate`, { cause })
  }
}
