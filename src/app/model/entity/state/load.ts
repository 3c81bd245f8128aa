/**
 * Computes an entity's state: the initial one, or the one at the end of a log, in the version of the running code.
 *
 * A commit with events has one of two forms. Usually it has deltas, which record how the reducers changed the state,
 * and can be applied without running any user code. Without deltas, as for the built-in types, its events must be
 * passed to the reducers again.
 */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { hasRulesOf09 } from '../app-format.js'
import { runReducer } from '../context.js'
import { type EntityDefinition, handlerOf } from '../definition.js'
import { applyDelta } from '../delta/format.js'
import { protectPrototypes } from '../isolation/built-ins.js'
import type { ReducerCost } from '../isolation/draft.js'
import { safeguardsOf } from '../isolation/safeguards.js'
import { needsReducers, type StoredEvent } from '../log/commit.js'
import type { LogTail } from '../log/log-tail.js'
import { decode, encode, encodeStrictly, expectSynchronous } from '../values/values.js'
import { EntityState } from './entity-state.js'
import { applyBackfills } from './fields.js'
import { expectNoLostValue } from './lost-values.js'

export interface LoadedState {
  readonly state: EntityState
  /** Whether the entity's next commit must write a snapshot, because its deltas would not apply to the stored state. */
  readonly needsSnapshot: boolean
}

/**
 * Applies a tail's commits to its snapshot, and then runs the migrations and backfills that the state has not had. It
 * keeps and mutates the tail's objects, and adds the work that the commits take to `cost`.
 */
export function loadState(
  definition: EntityDefinition,
  id: string,
  { snapshot, commits }: LogTail,
  cost: ReducerCost,
): LoadedState {
  const { schemaVersion } = definition
  // Older code must not load an existing entity that newer code has written. `createdRevision` is null if the entity
  // does not exist at the snapshot.
  if (snapshot.createdRevision !== null && snapshot.schemaVersion > schemaVersion)
    throw invalidArgument('its stored version', snapshot.schemaVersion, `${schemaVersion}`)
  // A snapshot without a state stands for the initial state, which is always of the current version.
  const hasState = snapshot.state !== null
  const storedVersion = hasState ? snapshot.schemaVersion : schemaVersion
  let value = snapshot.state ?? initialStateOf(definition, id)
  let version = storedVersion
  for (const commit of commits) {
    if (needsReducers(commit)) {
      // The reducers expect a state of their own version.
      value = migrate(definition, value, version)
      version = schemaVersion
      for (const event of commit.events ?? [])
        safeguardsOf(definition).reduce(value as object, cost, reducerFor(definition, event))
    }
    // Deltas need no migration first, because they are always of the snapshot's version. A commit that raises the
    // version writes a new snapshot, and so starts a new tail. That includes the first commit after a migration for the
    // reducers above (see `needsSnapshot`).
    for (const delta of commit.deltas ?? []) value = applyDelta(value, decode(delta), cost)
  }
  const wasMigratedForReducers = version !== storedVersion

  // Keep the state from before the migration. Snapshots store it until a handler has succeeded, so that a bad deploy
  // can be rolled back. `slice` copies the bytes out of the encoder's larger buffer.
  const unmigrated = version < schemaVersion ? { schemaVersion: version, encoded: encode(value).slice() } : null
  value = migrate(definition, value, version)
  if (unmigrated !== null && hasRulesOf09(definition)) {
    const stored = () => decode(unmigrated.encoded)
    expectNoLostValue(value, 'state', { stored, initial: initialStateOf(definition, id) })
  }

  // `backfilled` counts the backfills that the stored state has had. It describes the state as it was loaded, and so
  // does not include the ones that are applied here.
  const backfilled = hasState ? (snapshot.backfilled ?? 0) : 0
  const dueBackfills = hasState ? (definition.backfills?.slice(backfilled) ?? []) : []
  if (dueBackfills.length > 0) applyBackfills(value, initialStateOf(definition, id), dueBackfills)
  return {
    state: new EntityState(value, unmigrated, backfilled),
    needsSnapshot: wasMigratedForReducers || dueBackfills.length > 0,
  }
}

/** Calls the type's `initialState`, and returns a checked copy of the result. */
export function initialStateOf(definition: EntityDefinition, id: string): unknown {
  const state = protectPrototypes(() => definition.initialState(id))
  return checkedCopy(definition, 'initialState', state)
}

/** Returns a function that applies a stored event to a state, with this definition's reducer. */
export function reducerFor(definition: EntityDefinition, [name, data]: StoredEvent): (state: object) => void {
  const reducer = handlerOf(definition, 'events', name)
  return (state) => runReducer(reducer, state, data)
}

export function migrate(definition: EntityDefinition, state: unknown, fromVersion: number): unknown {
  let result = state
  for (let version = fromVersion; version < definition.schemaVersion; version++) {
    const migration = definition.migrations.get(String(version))
    if (migration !== undefined) result = checkedCopy(definition, `migrations[${version}]`, migration(result))
  }
  return result
}

/** Checks a state that the function named `source` has returned. The copy shares no object with that function. */
function checkedCopy(definition: EntityDefinition, source: string, state: unknown): unknown {
  const what = `the state from ${source}`
  expectSynchronous(source, state)
  if (typeof state !== 'object' || state === null)
    throw invalidArgument(what, state, 'an object or an array, which reducers can change')
  const bytes = encodeStrictly(state)
  safeguardsOf(definition).expectUnshared(what, state)
  return decode(bytes)
}
