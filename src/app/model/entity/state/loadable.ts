import { HoldfastError } from '../../../../common/base/errors.js'
import type { EntityDefinition } from '../definition.js'
import type { LogTail } from '../log/log-tail.js'
import { type EntityKey, type EntityTypeRow, entityName } from '../rows.js'

/**
 * Checks that a definition would load the state that was acknowledged. `registered` tells what earlier deploys had.
 *
 * @throws HoldfastError `UNAVAILABLE` if a newer version has written the state, or `SUSPENDED` if the definition lacks
 * a migration.
 */
export function expectLoadable(
  definition: EntityDefinition,
  key: EntityKey,
  { snapshot }: LogTail,
  registered: EntityTypeRow | undefined,
): void {
  const name = entityName(key)
  const storedVersion = snapshot.schemaVersion
  // Callers retry this error, because in a rolling deploy a newer host is about to take the shard.
  if (storedVersion > definition.schemaVersion && snapshot.createdRevision !== null) {
    const advice = `start a host that runs ${definition.type} with version ${storedVersion} or higher`
    throw new HoldfastError('UNAVAILABLE', `${name} was written by a newer version than its host has; ${advice}`)
  }
  if (!definition.isUserCode || snapshot.state === null || registered === undefined) return
  const isNeeded = (version: number) => version >= storedVersion && version < definition.schemaVersion
  const missing = registered.migrations?.find((old) => isNeeded(old) && !definition.migrations.has(String(old)))
  if (missing !== undefined) {
    const problem = `its state has version ${storedVersion}, and migrations[${missing}] has been removed`
    const advice = `Restore it, or write ${missing}: (old) => old if the state needs no conversion`
    throw new HoldfastError('SUSPENDED', `${name} can't be loaded: ${problem}. ${advice}`)
  }
}
