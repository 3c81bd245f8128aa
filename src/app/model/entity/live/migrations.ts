/**
 * Migrates a live state that a lower version of its entity type has stored (decision 0078).
 *
 * The `Checkpoint` and the `LiveOrigin` each have their function here.
 */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { messageOf } from '../calls/outcome.js'
import type { EntityDefinition } from '../definition.js'
import { expectUnshared } from '../isolation/shared-objects.js'
import { isObject, stateError } from '../isolation/state-proxy.js'
import { cloneValue, expectSynchronous } from '../values/values.js'
import type { Checkpoint, LiveOrigin } from './types.js'

/**
 * Returns a copy of a checkpoint's state for the version of `definition`, or null if a migration has discarded it.
 *
 * @throws HoldfastError `COMMAND_FAILED` if a migration fails, or the checkpoint has a higher version.
 */
export function migrateCheckpoint(
  definition: EntityDefinition,
  checkpoint: Checkpoint,
  durableState: unknown,
): object | null {
  const { schemaVersion } = checkpoint
  if (schemaVersion > definition.schemaVersion)
    throw stateError(`its live state was stored by version ${schemaVersion}; run that version or a later one`)
  let state = cloneValue(checkpoint.state)
  for (let version = schemaVersion; version < definition.schemaVersion; version++) {
    const migrate = definition.live!.migrations.get(version)
    if (migrate === undefined) continue
    try {
      const result = expectSynchronous('it', migrate(state, durableState))
      if (result === null) return null
      if (!isObject(result)) throw invalidArgument('its result', result, 'the new live state, or null to start again')
      expectUnshared('its result', result)
      state = cloneValue(result)
    } catch (error) {
      const message = `live.migrations[${version}] failed: ${messageOf(error)}`
      throw new HoldfastError('COMMAND_FAILED', message, { cause: error })
    }
  }
  return state
}

/**
 * Returns a copy of an origin with its durable state migrated, so that the current `live.initialState` can read it.
 *
 * Returns undefined if a migration throws. The origin's durable state may be very old, and a migration need not handle
 * a value that no entity has any more. So this must not fail the entity. The caller then skips the search for new
 * fields, and makes a new origin from the current durable state.
 */
export function migrateOrigin(
  definition: EntityDefinition,
  origin: LiveOrigin,
  fromVersion: number,
): LiveOrigin | undefined {
  let durableState = cloneValue(origin.durableState)
  try {
    for (let version = fromVersion; version < definition.schemaVersion; version++) {
      // The migrations of the durable state are keyed by strings, unlike those of the live state.
      const migrate = definition.migrations.get(String(version))
      if (migrate !== undefined) durableState = cloneValue(migrate(durableState))
    }
    return { ...origin, durableState }
  } catch {
    return undefined
  }
}

/**
 * Guards against a live migration that was deleted from the code too early. `versions` lists the versions that are
 * known to have had a live migration.
 *
 * A missing migration normally means that the live state has not changed in that version. So after `live.migrations[2]`
 * is deleted, a checkpoint of version 2 would be used as it is. To prevent that, the returned definition has a
 * migration that throws in place of each deleted one.
 */
export function requireLiveMigrations(definition: EntityDefinition, versions: readonly number[]): EntityDefinition {
  const { live } = definition
  if (live === undefined || versions.length === 0) return definition
  const removed = () => {
    throw stateError(
      'it has been removed; restore it, or write (old) => old to keep the state, or () => null to start again',
    )
  }
  const migrations = new Map([...versions.map((version) => [version, removed] as const), ...live.migrations])
  return { ...definition, live: { ...live, migrations } }
}
