/**
 * Registers entity types when a host starts. The store has one `EntityTypeRow` per type, which describes the code that
 * has written its entities. Comparing the host's code with that row catches changes that would break stored data, such
 * as another shard count, or a new state field without a migration.
 *
 * A row lists the type's members as strings: `field total`, `event added`, `timer expire`, `option presence`,
 * `live field score`.
 */

import { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import {
  type ConsumerDefinition,
  defaultPartitions,
  expectPartitions,
  isConsumer,
} from '../../model/consumer/consumer.js'
import { earlierHoldOf } from '../../model/consumer/retention-hold.js'
import { changedKeyProblem, registrationOf } from '../../model/entity/collections/registration.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { recordInitialState } from '../../model/entity/isolation/shared-objects.js'
import { requireLiveMigrations } from '../../model/entity/live/migrations.js'
import { type EntityTypeRow, keys, registryChange } from '../../model/entity/rows.js'
import {
  applicableBackfills,
  diffFields,
  fieldName,
  isDataKey,
  listFields,
  namesOf,
} from '../../model/entity/state/fields.js'
import { cloneValue, expectSynchronous } from '../../model/entity/values/values.js'
import { hostedScheduler, scheduler } from '../../model/schedule/scheduler.js'
import { workflowOf } from '../../model/workflow/definitions/definition.js'
import { changedQueueProblem } from '../../model/workflow/definitions/queue-option.js'
import type { AppPorts } from '../base/ports.js'
import { purgeDeletedConsumer } from '../storage/consumers/deletion.js'
import { expectSameOrigin, writeOrigins } from '../storage/consumers/source.js'
import { entityIds, type StoredEntityType } from '../storage/inspect/lists.js'
import { expectMigratedFields } from './migration-check.js'
import { expectSameQueues, type QueueCheckPorts } from './queue-check.js'
import { ensureSalt, withSalt } from './salt.js'

type RegistrationPorts = Pick<AppPorts, 'db' | 'logger' | 'random' | 'generation'> & QueueCheckPorts

/**
 * Checks a definition against the stored `EntityTypeRow`, and updates the row if the definition's version,
 * `retentionHold`, or one of its migrations or state fields is new.
 *
 * Returns the definition to host, completed with what only the store knows: a workflow's secret salt, the backfills, and
 * the number of shards if the code leaves it open.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the type is stored with a different category, source, shard count or
 * key of a collection, or if its entities lack a state field that was added without a new version and a migration.
 */
export async function registerEntityType(
  ports: RegistrationPorts,
  app: string,
  declared: EntityDefinition,
): Promise<EntityDefinition> {
  const { category, type, schemaVersion } = declared
  const key = keys.entityTypes(app, type)
  const [entry, salt] = await Promise.all([
    ports.db.getEntry<EntityTypeRow>(key),
    category === 'workflow' ? ensureSalt(ports, app, type) : undefined,
  ])
  const definition = await withStoredShards(ports, app, declared, entry?.value)
  const { shards } = definition
  const current = entityTypeRow(definition)
  // A deleted consumer may have had this name. Its remaining rows must not be inherited by the new type.
  if (entry === undefined) await purgeDeletedConsumer(ports.db, app, type)
  // An unregistered type counts as version 0, so it passes the comparisons below, and its row is written.
  const stored = entry?.value ?? { ...current, schemaVersion: 0 }
  if (stored.category !== category || stored.source !== current.source) {
    const what = (row: EntityTypeRow) => (row.source === undefined ? row.category : `${row.category} of ${row.source}`)
    const problem = `${type} of the app ${app} is stored as ${what(stored)}, not as ${what(current)}`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; give it another name`)
  }
  if (stored.shards !== shards) {
    const advice = `set ${isConsumer(definition) ? 'partitions' : 'shards'}: ${stored.shards}, or rename the app or the ${category}`
    const problem = `${type} of the app ${app} is stored in ${stored.shards} shards, not ${shards}`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  }
  const changedLayout = changedQueueProblem(type, stored, current) ?? changedKeyProblem(type, stored, current)
  if (changedLayout !== null) throw new HoldfastError('FAILED_PRECONDITION', changedLayout)
  const queuesCheckedFor =
    category === 'workflow' ? await expectSameQueues(ports, app, workflowOf(definition), stored) : undefined
  const isSameVersion = stored.schemaVersion === schemaVersion
  const added = newMembers(current, stored)
  // A new event or timer leaves the stored states valid, and matters only while older hosts are running.
  const hasNewField = isSameVersion && added.some((member) => /^(live )?field /.test(member))
  if (isSameVersion && added.length > 0) {
    const problem = `${type} has a new ${added.join(', ')}, but is still version ${schemaVersion}`
    const advice = adviceOnNewMembers(added, schemaVersion)
    // The deploy has checked the code of a release. What differs now comes from the clock or the environment.
    if (hasNewField && ports.generation === undefined && (await hasEntities(ports, { app, type, shards })))
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
    ports.logger.log('warn', `${problem}; ${advice}`)
  }
  // A deployed release has been checked by its deploy, which in development allows this.
  const removal = ports.generation === undefined ? removedFields(type, current, stored) : null
  if (removal !== null && (await hasEntities(ports, { app, type, shards })))
    throw new HoldfastError('FAILED_PRECONDITION', removal)
  const unmigrated = entry === undefined ? null : missingMigration(type, current, stored)
  if (unmigrated !== null && (await hasEntities(ports, { app, type, shards })))
    throw new HoldfastError('FAILED_PRECONDITION', unmigrated)
  if (stored.schemaVersion < schemaVersion) {
    const changes = diffFields(stored.fields ?? [], current.fields ?? [])
    await expectMigratedFields(ports, app, definition, { fromVersion: stored.schemaVersion, added: changes.added })
  }
  if (category === 'entity' && current.fields === undefined) {
    const problem = `changes to the fields of ${type} are not checked, because its initialState throws for the id "0"`
    ports.logger.log('warn', `${problem}; let it accept any id, and reject wrong ones in a command`)
  }
  if (isConsumer(definition) && entry !== undefined) await expectSameOrigin(ports.db, app, definition)
  const migrations = [...new Set([...(stored.migrations ?? []), ...(current.migrations ?? [])])]
  const liveMigrations = [...new Set([...(stored.liveMigrations ?? []), ...(definition.live?.migrations.keys() ?? [])])]
  const replacesRow =
    stored.schemaVersion < schemaVersion ||
    hasNewField ||
    removal !== null ||
    queuesCheckedFor !== stored.queuesCheckedFor ||
    stored.retentionHoldMs !== current.retentionHoldMs
  const { backfills } = stored
  let hosted = requireLiveMigrations(definition, liveMigrations)
  if (backfills) hosted = { ...hosted, backfills: applicableBackfills(backfills, current.fields ?? []) }
  if (salt) hosted = withSalt(hosted, salt)
  const hasNewMigration =
    migrations.length > (stored.migrations?.length ?? 0) || liveMigrations.length > (stored.liveMigrations?.length ?? 0)
  if (!replacesRow && !hasNewMigration) return hosted
  // `registerCollections` adds those of this code.
  const { collections: _, ...withoutCollections } = current
  const collections = entry?.value.collections
  const row: EntityTypeRow = {
    ...(replacesRow ? withoutCollections : stored),
    ...(collections && { collections }),
    ...(backfills && { backfills }),
    ...(queuesCheckedFor !== undefined && { queuesCheckedFor }),
    ...(liveMigrations.length > 0 && { liveMigrations }),
    ...(migrations.length > 0 && { migrations }),
  }
  // A new consumer that skips earlier events needs its start offsets (origins) before any host can see its row.
  if (entry === undefined && isConsumer(definition) && definition.from !== 'earliest')
    await writeOrigins(ports.db, app, definition)
  try {
    const isUnchanged = { check: key, ifVersion: entry?.version ?? 0 }
    // A batch that only checks is given a version too, which tells the cluster's time.
    const readTime = async () => versionMs((await ports.db.batch([isUnchanged])).version as Version)
    const hold = stored.retentionHoldMs !== current.retentionHoldMs && earlierHoldOf(stored, current, await readTime())
    await ports.db.batch([
      isUnchanged,
      { check: keys.deletedConsumer(app, type), ifAbsent: true },
      { put: key, value: { ...row, ...hold }, codec: 'msgpack' },
      registryChange(app),
    ])
    return hosted
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    // The row has changed since we read it, or a consumer of this name was deleted meanwhile. Compare again.
    return registerEntityType(ports, app, declared)
  }
}

/** Decides a type's number of shards if its code leaves that open: the stored number, and otherwise the default. */
async function withStoredShards(
  ports: RegistrationPorts,
  app: string,
  declared: EntityDefinition,
  stored: EntityTypeRow | undefined,
): Promise<EntityDefinition> {
  const shardsOr = (fallback: number) => (declared.hasDefaultShards ? (stored?.shards ?? fallback) : declared.shards)
  if (!isConsumer(declared)) return { ...declared, shards: shardsOr(declared.shards) }
  // A consumer's partitions depend on the shards of its source, which is registered even if no host runs it yet.
  const source = await registerEntityType(ports, app, declared.source)
  const consumer: ConsumerDefinition = { ...declared, source, shards: shardsOr(defaultPartitions(source)) }
  if (stored === undefined) expectPartitions(consumer.shards, source)
  return consumer
}

/**
 * Lists the members of `next` that `stored` lacks, including nested state fields and fields of another type. A live
 * state gets its new fields automatically, so a new live field counts only if another has disappeared, which suggests
 * a rename.
 */
export function newMembers(next: EntityTypeRow, stored: EntityTypeRow): string[] {
  const isLiveField = (member: string) => member.startsWith('live field ')
  const lostLiveField = stored.members.some((member) => isLiveField(member) && !next.members.includes(member))
  const members = next.members.filter(
    (member) => !stored.members.includes(member) && (lostLiveField || !isLiveField(member)),
  )
  const { added, retyped } = diffFields(stored.fields ?? [], next.fields ?? [])
  const nested = added.filter(({ path }) => path.length > 1).map((field) => `field ${fieldName(field)}`)
  // A field that started as null may always have had the new type. `holdfast dev` converts values with a backfill.
  const converted = (stored.backfills ?? []).filter(({ replaces }) => replaces).map(fieldName)
  const changed = retyped
    .filter((field) => field.oldKind !== 'null' && !converted.includes(fieldName(field)))
    .map((field) => `field ${fieldName(field)} (${field.kind} instead of ${field.oldKind})`)
  return [...members, ...nested, ...changed]
}

/**
 * Describes the state fields that are gone under the same version, or returns null. New entities would lack them, and the
 * earlier code would read those after a rollback.
 */
export function removedFields(type: string, next: EntityTypeRow, earlier: EntityTypeRow): string | null {
  const { schemaVersion, fields } = next
  if (earlier.schemaVersion !== schemaVersion || fields === undefined) return null
  const removed = diffFields(earlier.fields ?? [], fields).removed.map(fieldName)
  if (removed.length === 0) return null
  const problem = `${type} has lost the field ${removed.join(', ')}, which earlier releases of version ${schemaVersion} expect`
  return `${problem}; keep it in initialState, or set version: ${schemaVersion + 1}, which needs no migration`
}

/** Tells what to do about members that were added under the same version. */
export function adviceOnNewMembers(added: readonly string[], version: number): string {
  const raise = `set version: ${version + 1}`
  if (added.every((member) => member.startsWith('live field ')))
    return `${raise}, and convert running live states with live.migrations: { ${version}: (old) => … }`
  const migrate = `${raise}, and add new fields to stored states with migrations: { ${version}: (old) => … }`
  return `${migrate}; the names of the fields in initialState must not depend on the time or the environment`
}

/** Describes the state fields that a higher version adds without a migration. Returns null if there are none. */
export function missingMigration(type: string, next: EntityTypeRow, stored: EntityTypeRow): string | null {
  const fields = newMembers(next, stored).filter((member) => member.startsWith('field '))
  const hasMigration = next.migrations?.some((version) => version >= stored.schemaVersion)
  if (next.schemaVersion <= stored.schemaVersion || fields.length === 0 || hasMigration) return null
  const problem = `${type} has a new ${fields.join(', ')}, which stored states do not have`
  return `${problem}; add it with migrations: { ${next.schemaVersion - 1}: (old) => … }`
}

/**
 * Adds the scheduler to a host's types if the app has ever had a schedule. After the last one is removed from the code,
 * some host must still delete it, and receive the outcomes of its runs.
 */
export async function withScheduler(
  { db }: Pick<AppPorts, 'db'>,
  app: string,
  definitions: ReadonlyMap<string, EntityDefinition>,
  hasSchedules: boolean,
): Promise<ReadonlyMap<string, EntityDefinition>> {
  if (definitions.has(scheduler.type))
    throw new HoldfastError('INVALID_ARGUMENT', `the name ${scheduler.type} is reserved; choose another`)
  const isNeeded =
    hasSchedules || (definitions.size > 0 && (await db.get(keys.entityTypes(app, scheduler.type))) !== undefined)
  return isNeeded ? new Map(definitions).set(scheduler.type, hostedScheduler()) : definitions
}

export function entityTypeRow(definition: EntityDefinition): EntityTypeRow {
  const { category, shards, schemaVersion } = definition
  const migrations = [...definition.migrations.keys()].map(Number)
  const collections = definition.collections.map(registrationOf)
  const source = isConsumer(definition) && {
    source: definition.source.type,
    retentionHoldMs: definition.retentionHoldMs,
  }
  return {
    category,
    ...source,
    shards,
    ...(definition.hasQueue && { hasQueue: true }),
    schemaVersion,
    ...(category === 'entity' ? membersOf(definition) : { members: [] }),
    ...(migrations.length > 0 && { migrations }),
    ...(collections.length > 0 && { collections }),
  }
}

export async function hasEntities({ db }: Pick<AppPorts, 'db'>, type: StoredEntityType): Promise<boolean> {
  for await (const _ of entityIds(db, type, 'all')) return true
  return false
}

/**
 * Finds the members of an entity type. The state's fields come from calling `initialState` with a made-up id. That
 * state is also passed to `recordInitialState`, which must be called before any reducer of this host has run.
 */
function membersOf({
  initialState,
  events,
  timers,
  presence,
  live,
}: EntityDefinition): Pick<EntityTypeRow, 'members' | 'fields'> {
  const named = (what: string, names: Iterable<string>) => [...names].map((name) => `${what} ${name}`)
  const parts = [...named('event', events.keys()), ...named('timer', timers.keys())]
  if (presence !== undefined) parts.push('option presence')
  if (live !== undefined) parts.push('option live')
  try {
    const state = initialState('0')
    recordInitialState(state)
    const members = [...named('field', fieldsOf(state)), ...parts, ...named('live field', liveFieldsOf(live, state))]
    return { members, fields: listFields(state, initialState('0')) }
  } catch {
    // `initialState` may accept only ids of a certain form. The state's fields are then not compared.
    return { members: parts }
  }
}

function fieldsOf(state: unknown): string[] {
  return namesOf(state as Record<string, unknown>).filter((name) => !isDataKey(name))
}

/** Returns the top-level fields of this code's initial live state. */
function liveFieldsOf(live: EntityDefinition['live'], durableState: unknown): string[] {
  if (live === undefined) return []
  const create = () => expectSynchronous('initialState', live.initialState(cloneValue(durableState)))
  try {
    const [first, second] = [create(), create()]
    // Array indexes are not fields. Nor are keys that differ between two calls, such as random ids.
    return Array.isArray(first) ? [] : fieldsOf(first).filter((name) => fieldsOf(second).includes(name))
  } catch {
    // It may need an entity that has been set up. The fields are then not compared.
    return []
  }
}
