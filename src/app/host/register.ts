import { HoldfastError } from '../../common/base/errors.js'
import { isConsumer } from '../consumer/consumer.js'
import type { EntityDefinition } from '../entity/definition.js'
import { type EntityTypeRow, keys, type RestoredRow } from '../entity/rows.js'
import { writeOrigins } from './consumers/source.js'
import type { AppPorts } from './ports.js'

/**
 * Compares a definition with what is stored about its kind, and stores it if it is the first of its shape.
 * @throws HoldfastError INVALID_ARGUMENT, if the kind exists as something else, or with another number of groups.
 */
export async function registerEntityType(ports: AppPorts, app: string, definition: EntityDefinition): Promise<void> {
  const { category, type, shards, schemaVersion } = definition
  const source = isConsumer(definition) && { source: definition.source.type }
  const key = keys.entityTypes(app, type)
  const current: EntityTypeRow = { category, ...source, shards, schemaVersion, members: category === 'entity' ? membersOf(definition) : [] }
  const entry = await ports.db.getEntry<EntityTypeRow>(key)
  const stored = entry?.value ?? { ...current, schemaVersion: 0 }
  if (stored.category !== category || stored.source !== current.source) {
    const what = (row: EntityTypeRow) => (row.source === undefined ? row.category : `${row.category} of ${row.source}`)
    const problem = `${type} of the app ${app} is stored as ${what(stored)}, not as ${what(current)}`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; give it another name`)
  }
  if (stored.shards !== shards) {
    const advice = `say ${source ? 'partitions' : 'groups'}: ${stored.shards}, or give the app or the kind another name`
    const problem = `${type} of the app ${app} is stored in ${stored.shards} groups, not ${shards}`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
  }
  const added = current.members.filter((member) => !stored.members.includes(member))
  if (stored.schemaVersion === schemaVersion && added.length > 0) {
    const advice = `say shape: ${schemaVersion + 1}, and give stored states their new fields with from: { ${schemaVersion}: (old) => … }`
    ports.logger.log('warn', `${type} has a new ${added.join(', ')}, but still shape ${schemaVersion}; ${advice}`)
  }
  if (isConsumer(definition)) await registerEntityType(ports, app, definition.source)
  if (stored.schemaVersion >= schemaVersion) return
  if (isConsumer(definition) && definition.isFromNow) await writeOrigins(ports.db, app, definition)
  try {
    await ports.db.put(key, current, { ifVersion: entry?.version ?? 0, codec: 'msgpack' })
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    await registerEntityType(ports, app, definition)
  }
}

/** @throws HoldfastError PERMISSION_DENIED, if the app comes from a backup and nobody has said that it may go on here. */
export async function rejectIfRestored({ db }: AppPorts, app: string): Promise<void> {
  const restored = await db.get<RestoredRow>(keys.restored(app))
  if (restored === undefined) return
  const what = `the app ${app} was restored from cluster ${restored.cluster} as of ${new Date(restored.atMs).toISOString()}`
  const why = 'a host would run its timers, messages, tasks and consumers, which that cluster may run too'
  throw new HoldfastError('PERMISSION_DENIED', `${what}, and ${why}. If that is meant: \`holdfast resume ${app}\``)
}

function membersOf({ initialState, events, timers }: EntityDefinition): string[] {
  const named = (what: string, names: Iterable<string>) => [...names].map((name) => `${what} ${name}`)
  const parts = [...named('event', events.keys()), ...named('timer', timers.keys())]
  try {
    return [...named('field', Object.keys(initialState('0') as object)), ...parts]
  } catch {
    // It takes only ids of a certain form.
    return parts
  }
}
