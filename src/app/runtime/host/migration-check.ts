import { HoldfastError } from '../../../common/base/errors.js'
import { withAppFormat } from '../../model/entity/app-format.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { appLimits } from '../../model/entity/limits.js'
import { EntityMachine } from '../../model/entity/machine.js'
import { type EntityKey, entityName, shardNumber } from '../../model/entity/rows.js'
import { deleteField, type Field, fieldName, lacksField } from '../../model/entity/state/fields.js'
import { initialStateOf, migrate } from '../../model/entity/state/load.js'
import { LostValueError } from '../../model/entity/state/lost-values.js'
import { entityExists, readTail } from '../base/log.js'
import type { AppPorts } from '../base/ports.js'
import { readFormat } from '../routing/app-format.js'
import { entityIds } from '../storage/inspect/lists.js'

interface Upgrade {
  readonly fromVersion: number
  readonly added: readonly Field[]
}

export interface MigrationCheckPorts extends Pick<AppPorts, 'db'> {
  readonly userCode: Pick<AppPorts['userCode'], 'runEntity'>
}

/**
 * Tries the migrations of a new version on one stored entity, in memory. This must precede the version's first write,
 * after which it can be neither rolled back nor given another migration.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the result lacks one of the fields that the version has `added`, or has
 * lost a value.
 */
export async function expectMigratedFields(
  ports: MigrationCheckPorts,
  app: string,
  definition: EntityDefinition,
  upgrade: Upgrade,
): Promise<void> {
  if (!definition.isUserCode || (upgrade.added.length === 0 && definition.migrations.size === 0)) return
  const format = await readFormat(ports.db, app)
  const hosted = withAppFormat(definition, () => format.number)
  const { type, shards, schemaVersion } = definition
  for await (const id of entityIds(ports.db, { app, type, shards }, 'all')) {
    const key = { shard: { app, type, number: shardNumber(id, shards) }, id }
    const state = await tryMigrate(ports, hosted, key)
    const lacking = upgrade.added.filter((field) => lacksField(state, field))
    if (lacking.length === 0) return
    const known = ports.userCode.runEntity(key, () => fieldsSetByMigrations(definition, id, upgrade))
    const missing = lacking.filter((field) => !known.includes(field)).map(fieldName)
    if (missing.length === 0) return
    const problem = `after its migration, ${entityName(key)} would lack the new field ${missing.join(', ')}`
    const advice = `give it a value in migrations[${schemaVersion - 1}], if only null`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  }
}

/**
 * Returns the new fields that the migrations add to an initial state. Those are not forgotten, even if a stored state does
 * not get them, because it may be another variant of a union.
 */
function fieldsSetByMigrations(definition: EntityDefinition, id: string, { fromVersion, added }: Upgrade): Field[] {
  try {
    const earlier = initialStateOf(definition, id)
    for (const field of added) deleteField(earlier, field)
    const migrated = migrate(definition, earlier, fromVersion)
    return added.filter((field) => !lacksField(migrated, field))
  } catch {
    // The migrations need a field that this version no longer has.
    return []
  }
}

/**
 * Returns null for an entity that cannot be loaded. Its owner reports that, and it must not keep hosts from starting.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the migrations lose a value, which is no fault of the entity.
 */
async function tryMigrate(
  { db, userCode }: MigrationCheckPorts,
  definition: EntityDefinition,
  key: EntityKey,
): Promise<unknown> {
  try {
    const { tail, suspension } = await readTail(db, key)
    if (suspension !== null || !entityExists(tail)) return null
    return userCode.runEntity(key, () => new EntityMachine(definition, key, tail, appLimits).state)
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    if (!(error.cause instanceof LostValueError)) return null
    throw new HoldfastError('FAILED_PRECONDITION', `${entityName(key)} could not be loaded: ${error.cause.message}`)
  }
}
