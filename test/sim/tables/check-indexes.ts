import { deepStrictEqual, ok } from 'node:assert'
import { decodeKey, encodeKey } from '../../../src/client/data/keys.js'
import { decodeValue } from '../../../src/client/data/values.js'
import type { IndexDescriptor, TableDescriptor } from '../../../src/client/tables/descriptor.js'
import type { RecordsModel } from '../../../src/testing/simulator/checkers/records.js'

export const PREFIX = ['$table', 'users']

type Row = Readonly<Record<string, unknown>>

/**
 * Replays the table's records, and checks after each version:
 *
 * - A ready index has exactly the entries of the rows.
 * - Every other index in force has no wrong entry, and has the entries that the writes of this version changed. It
 *   never loses an entry that is still right.
 * - No other entries exist, except those of an index that is being dropped.
 */
export function checkIndexes(model: RecordsModel): void {
  const records = model
    .keysWithPrefix(encodeKey(PREFIX))
    .flatMap((key) => model.recordsOf(key))
    .sort((a, b) => a.version - b.version)
  const rows = new Map<unknown, Row | undefined>()
  const entries = new Map<string, string>()
  let previousRows = new Map(rows)
  let previousEntries = new Set<string>()
  let indexes: TableDescriptor['indexes'] = []
  for (const [at, { key, version, codec, value: bytes }] of records.entries()) {
    const [kind, ...rest] = (decodeKey(key) as unknown[]).slice(PREFIX.length)
    const value = bytes === null ? undefined : decodeValue(bytes, codec)
    if (kind === 'row') rows.set(rest[0], value as Row | undefined)
    else if (kind === 'index' && bytes === null) entries.delete(rest.join())
    else if (kind === 'index') entries.set(rest.join(), [...rest, ...((value as unknown[] | null) ?? [])].join())
    else if (rest.length === 0) indexes = (value as TableDescriptor).indexes
    if (records[at + 1]?.version === version) continue
    for (const entry of entries.values())
      ok(
        indexes.some(({ id }) => entry.startsWith(`${id},`)),
        `at version ${version}, the entry ${entry} belongs to no index`,
      )
    for (const index of indexes.filter(
      ({ from, until }) => from <= version && version < (until ?? Number.POSITIVE_INFINITY),
    )) {
      const stored = [...entries.values()].filter((entry) => entry.startsWith(`${index.id},`)).sort()
      const optional = index.state === 'ready' ? [] : entriesOf(index, previousRows)
      const expected = entriesOf(index, rows).filter(
        (entry) => stored.includes(entry) || previousEntries.has(entry) || !optional.includes(entry),
      )
      deepStrictEqual(
        stored,
        expected,
        `at version ${version}, the ${index.state} index ${index.name} has [${stored.join(' ')}]; expected [${expected.join(' ')}]`,
      )
    }
    previousRows = new Map(rows)
    previousEntries = new Set(entries.values())
  }
}

/** Each entry is written as the index's id, the indexed values, and the row's id. */
function entriesOf({ id, on }: IndexDescriptor, rows: ReadonlyMap<unknown, Row | undefined>): string[] {
  const indexed = [...rows.values()].filter(
    (row): row is Row => row !== undefined && on.every((field) => row[field] !== null),
  )
  return indexed.map((row) => [id, ...on.map((field) => row[field]), row.id].join()).sort()
}
