/** Prepares the code with which `export --migrate` brings stored states to the current version, as a host's load does. */
import { withAppFormat } from '../../src/app/model/entity/app-format.js'
import type { EntityDefinition } from '../../src/app/model/entity/definition.js'
import { requireLiveMigrations } from '../../src/app/model/entity/live/migrations.js'
import type { EntityTypeRow } from '../../src/app/model/entity/rows.js'
import { applicableBackfills } from '../../src/app/model/entity/state/fields.js'
import { entityTypeRow, missingMigration } from '../../src/app/runtime/host/register.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { APP_FORMAT } from '../../src/common/base/library.js'

/**
 * Completes a type's code with what only its stored row knows. Returns undefined for a type that the code lacks and that
 * has nothing to migrate.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the code would give stored states its version without its shape.
 */
export function migratingDefinition(
  type: string,
  stored: EntityTypeRow,
  declared: EntityDefinition | undefined,
): EntityDefinition | undefined {
  if (declared?.category !== 'entity') {
    if (stored.schemaVersion === 1 && stored.backfills === undefined) return undefined
    const advice = 'add the file that does, or leave the type out with --types'
    throw new HoldfastError('FAILED_PRECONDITION', `no file of --migrate exports the entity type ${type}; ${advice}`)
  }
  const current = entityTypeRow(declared)
  const problem = missingMigration(type, current, stored)
  if (problem !== null) throw new HoldfastError('FAILED_PRECONDITION', problem)
  const removed = (stored.migrations ?? []).map((version) => [String(version), failAsRemoved(version)] as const)
  const definition = {
    ...requireLiveMigrations(declared, stored.liveMigrations ?? []),
    migrations: new Map([...removed, ...declared.migrations]),
    backfills: applicableBackfills(stored.backfills ?? [], current.fields ?? []),
  }
  // No earlier host depends on what an export writes, so a migration that loses a value fails in any format.
  return withAppFormat(definition, () => APP_FORMAT)
}

/** Without this, a missing migration would mean that the state has not changed in that version. */
function failAsRemoved(version: number): () => never {
  return () => {
    throw new HoldfastError('FAILED_PRECONDITION', `the app has had migrations[${version}], which this code lacks`)
  }
}
