/**
 * Typed tables with secondary and unique indexes. Start with {@link table}.
 *
 * @module holdfast/tables
 */

export type { Schema } from '../../common/base/schema.js'
export { UniqueViolationError } from './errors.js'
export { table } from './table.js'
export type {
  IndexDefinition,
  IndexDefinitions,
  KeyField,
  MigrateOptions,
  MigrationProgress,
  RowPage,
  RowQuery,
  RowScanner,
  Table,
  TableDefinition,
  TableReader,
  TableWriter,
  UniqueIndex,
} from './types.js'
