import { hasRulesOf09 } from '../app-format.js'
import type { EntityDefinition } from '../definition.js'
import { type IndexProgress, isMigrating, maintainedIds } from './progress.js'

/**
 * Whether a migration lies between the states that were indexed and those that this definition loads, in either
 * direction. A version without one, as for a new event, leaves the indexes readable.
 */
export function awaitsMigration(progress: IndexProgress, definition: EntityDefinition): boolean {
  if (!hasRulesOf09(definition) || maintainedIds(progress).length === 0) return false
  if (isMigrating(progress)) return true
  const indexed = progress.code.schemaVersion
  // A refresh sets `usesMigrations` anew, so one that was interrupted has not found out.
  if (indexed > definition.schemaVersion) return progress.usesMigrations || progress.refreshFrom !== null
  return definition.migrations.keys().some((from) => Number(from) >= indexed)
}
