import { messageOf } from '../../src/app/model/entity/calls/outcome.js'
import type { Checkpoint } from '../../src/app/model/entity/live/types.js'
import { needsReducers, type StoredCommit } from '../../src/app/model/entity/log/commit.js'
import type { LogTail } from '../../src/app/model/entity/log/log-tail.js'
import { type EntityKey, elementsInIndex, entityName, keys, type ShardKey } from '../../src/app/model/entity/rows.js'
import { storedStateOf } from '../../src/app/model/entity/state/stored-state.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import { entityExists, type LogRow } from '../../src/app/runtime/base/log.js'
import type { Snapshot } from '../../src/client/transactions/types.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { readLogs } from './logs.js'
import type { ExportLine } from './types.js'

export async function* entityLines(snapshot: Snapshot, shard: ShardKey): AsyncGenerator<ExportLine> {
  for await (const item of readLogs(snapshot, shard)) {
    if (item.kind === 'commit') for (const event of eventsOf(item.key, item.row)) yield ['events', event]
    else if (entityExists(item.tail)) yield ['states', stateOf(item.key, item.tail)]
  }
  for await (const { key, value } of snapshot.scan<Checkpoint>({ prefix: keys.index(shard, 'live') })) {
    const [id, suffix] = elementsInIndex<[string, 'origin'?]>(key)
    if (suffix === undefined) yield ['live', { id, version: value.schemaVersion, state: value.state }]
  }
}

function eventsOf({ id }: EntityKey, { revision, bytes }: LogRow): object[] {
  const { events = [], timeMs, call } = decode<StoredCommit>(bytes)
  const time = new Date(timeMs)
  const origin = { caller: call?.caller, user: call?.user }
  return events.map(([name, data], index) => ({ id, revision, index, time, ...origin, name, data }))
}

/** Commits store what their events did to the state, so no reducer has to run (decision 0078). */
function stateOf(key: EntityKey, { snapshot, commits, revision, timeMs }: LogTail): object {
  if (commits.some(needsReducers)) {
    const problem = `the state of ${entityName(key)} cannot be computed without its reducers`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; see \`holdfast app check ${key.shard.app}\``)
  }
  try {
    const state = storedStateOf({ snapshot, commits })
    return { id: key.id, version: snapshot.schemaVersion, revision, updatedAt: new Date(timeMs), state }
  } catch (cause) {
    throw new HoldfastError('DATA_LOSS', `${entityName(key)} cannot be read: ${messageOf(cause)}`, { cause })
  }
}
