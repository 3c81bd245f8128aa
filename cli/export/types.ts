import type { EntityDefinition } from '../../src/app/model/entity/definition.js'

/** A folder of an export. It has a file for each entity type, workflow, consumer or table that has such lines. */
export type Section = 'states' | 'events' | 'live' | 'rows' | 'runs' | 'steps' | 'consumers' | 'tables'

export type ExportLine = readonly [section: Section, record: unknown]

export interface ExportSelection {
  readonly app: string
  /** Undefined selects all tables, because the store does not record which apps use a table. */
  readonly tables?: readonly string[] | undefined
  /** The entity types, workflows and consumers. Undefined selects all. */
  readonly types?: readonly string[] | undefined
  readonly omitsEvents?: boolean
  /** The app's code, by type, with which states are migrated. Without it, they are written as they are stored. */
  readonly definitions?: ReadonlyMap<string, EntityDefinition> | undefined
}

/** An entity type, collection, workflow, consumer or table. */
export interface ExportSource {
  readonly name: string
  /** For an entity type, the version that its states should have. */
  readonly latestVersion?: number
  /** The sections in which it gets a file even if it has no lines. */
  readonly sections: readonly Section[]
  /** Its shards, each of which is read only once it is iterated. A table or collection has one. */
  readonly shards: readonly AsyncIterable<ExportLine>[]
}
