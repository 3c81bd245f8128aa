import { HoldfastError } from '../../../common/base/errors.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { type Field, fieldName, lacksField } from '../../model/entity/fields.js'
import { appLimits } from '../../model/entity/limits.js'
import { EntityMachine } from '../../model/entity/machine.js'
import { type EntityKey, entityName, shardNumber } from '../../model/entity/rows.js'
import { entityExists, readTail } from '../base/log.js'
import type { AppPorts } from '../base/ports.js'
import { entityIds } from '../storage/inspect/lists.js'

export interface MigrationCheckPorts extends Pick<AppPorts, 'db'> {
  readonly userCode: Pick<AppPorts['userCode'], 'runEntity'>
}

/**
 * Tries the migrations of a new version on one stored entity, in memory. This must precede the version's first write,
 * after which it can be neither rolled back nor given another migration.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the result lacks one of the fields that the version has `added`.
 */
export async function expectMigratedFields(
  ports: MigrationCheckPorts,
  app: string,
  definition: EntityDefinition,
  added: readonly Field[],
): Promise<void> {
  if (added.length === 0) return
  const { type, shards, schemaVersion } = definition
  for await (const id of entityIds(ports.db, { app, type, shards }, 'all')) {
    const key = { shard: { app, type, number: shardNumber(id, shards) }, id }
    const state = await tryMigrate(ports, definition, key)
    const missing = added.filter((field) => lacksField(state, field)).map(fieldName)
    if (missing.length === 0) return
    const problem = `after its migration, ${entityName(key)} would lack the new field ${missing.join(', ')}`
    const advice = `set it in migrations[${schemaVersion - 1}], if only to undefined`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  }
}

/** Returns null for an entity that cannot be loaded. Its owner reports that, and it must not keep hosts from starting. */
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
    if (error instanceof HoldfastError) return null
    throw error
  }
}
