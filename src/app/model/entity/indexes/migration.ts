import { hasRulesOf09 } from '../app-format.js'
import type { EntityDefinition } from '../definition.js'
import { hasEditedMigration, type IndexProgress, isMigrating, maintainedIds, mayUseMigrations } from './progress.js'

/**
 * Whether a migration lies between the states that were indexed and those that this definition loads, in either
 * direction, or has been edited. A version without one, as for a new event, leaves the indexes readable.
 */
export function awaitsMigration(progress: IndexProgress, definition: EntityDefinition): boolean {
  if (!hasRulesOf09(definition) || maintainedIds(progress).length === 0) return false
  if (isMigrating(progress)) return true
  const indexed = progress.code.schemaVersion
  if (indexed > definition.schemaVersion) return mayUseMigrations(progress)
  if (hasEditedMigration(progress, definition)) return true
  return definition.migrations.keys().some((from) => Number(from) >= indexed)
}
