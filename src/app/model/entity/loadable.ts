import { HoldfastError } from '../../../common/base/errors.js'
import type { EntityDefinition } from './definition.js'
import type { LogTail } from './machine.js'
import { type EntityKey, type EntityTypeRow, entityName, needsReducers } from './rows.js'

/**
 * Checks that a definition would load the state that was acknowledged. `registered` tells what earlier deploys had.
 *
 * @throws HoldfastError `UNAVAILABLE` if a newer version has written the state, or `SUSPENDED` if the definition lacks
 * a migration or might replay events differently.
 */
export function expectLoadable(
  definition: EntityDefinition,
  key: EntityKey,
  { snapshot, commits, revision }: LogTail,
  registered: EntityTypeRow | undefined,
): void {
  const name = entityName(key)
  const storedVersion = snapshot.schemaVersion
  // Callers retry this error, because in a rolling deploy a newer host is about to take the shard.
  if (storedVersion > definition.schemaVersion && snapshot.createdRevision !== null) {
    const advice = `start a host that runs ${definition.type} with version ${storedVersion} or higher`
    throw new HoldfastError('UNAVAILABLE', `${name} was written by a newer version than its host has; ${advice}`)
  }
  if (definition.category !== 'entity' || snapshot.state === null || registered === undefined) return
  const isNeeded = (version: number) => version >= storedVersion && version < definition.schemaVersion
  const missing = registered.migrations?.find((old) => isNeeded(old) && !definition.migrations.has(String(old)))
  if (missing !== undefined) {
    const problem = `its state has version ${storedVersion}, and migrations[${missing}] has been removed`
    const advice = `Restore it, or write ${missing}: (old) => old if the state needs no conversion`
    throw new HoldfastError('SUSPENDED', `${name} can't be loaded: ${problem}. ${advice}`)
  }
  const replayVersion = Math.max(storedVersion, registered.replayVersion ?? registered.schemaVersion)
  const at = definition.schemaVersion > replayVersion ? commits.findIndex(needsReducers) : -1
  if (at < 0) return
  const snapshotRevision = revision - commits.length
  const event = `the event ${commits[at]!.events![0]![0]} of commit ${snapshotRevision + 1 + at}`
  const problem = `Holdfast 0.2.0 did not store the effect of ${event}, and the reducers of version ${definition.schemaVersion} may give it another`
  const rebuild = `holdfast entity rebuild ${name} --from ${snapshotRevision} --app ${key.shard[0]}`
  const advice = `Run version ${replayVersion} on this release first, or accept the new reducers with: ${rebuild}`
  throw new HoldfastError('SUSPENDED', `${name} can't be loaded: ${problem}. ${advice}`)
}
