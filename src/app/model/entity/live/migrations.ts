/**
 * Converts the stored rows of a *live state* (an entity's real-time state) that a lower version of the entity type has
 * written (decision 0129). There are two. The *checkpoint* is the live state itself. The *origin* records the call of
 * `live.initialState` that created it: the entity's ordinary, *durable* state at that time, and the result.
 */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { EntityDefinition } from '../definition.js'
import { expectUnshared } from '../isolation/shared-objects.js'
import { isObject, stateError } from '../isolation/state-proxy.js'
import { messageOf } from '../outcome.js'
import { cloneValue, expectSynchronous } from '../values.js'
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
 * Returns a copy of an origin whose durable state `live.initialState` can read. Returns undefined if a migration refuses
 * that state, which the entity may have left long ago.
 */
export function migrateOrigin(
  definition: EntityDefinition,
  origin: LiveOrigin,
  fromVersion: number,
): LiveOrigin | undefined {
  let durableState = cloneValue(origin.durableState)
  try {
    for (let version = fromVersion; version < definition.schemaVersion; version++) {
      const migrate = definition.migrations.get(String(version))
      if (migrate !== undefined) durableState = cloneValue(migrate(durableState))
    }
    return { ...origin, durableState }
  } catch {
    return undefined
  }
}

/**
 * `versions` are those for which a live migration is known to have existed. A missing migration normally means that
 * nothing has changed, so this adds one that fails for each of them that the code no longer has.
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
