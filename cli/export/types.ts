/** A folder of an export. It has a file for each entity type, workflow, consumer or table that has such lines. */
export type Section = 'states' | 'events' | 'live' | 'runs' | 'steps' | 'consumers' | 'tables'

export type ExportLine = readonly [section: Section, record: unknown]

export interface ExportSelection {
  readonly app: string
  /** Undefined selects all tables, because the store does not record which apps use a table. */
  readonly tables?: readonly string[] | undefined
}

/** An entity type, workflow, consumer or table. */
export interface ExportSource {
  readonly name: string
  /** The sections in which it gets a file even if it has no lines. */
  readonly sections: readonly Section[]
  /** Its shards, each of which is read only once it is iterated. A table has one. */
  readonly shards: readonly AsyncIterable<ExportLine>[]
}
