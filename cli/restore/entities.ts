import { Option } from 'commander'
import type { App } from '../../src/app/index.js'
import { rowSpan } from '../../src/app/model/entity/collections/as-index.js'
import { type Positions, parseRowKey, positionsAfter, rowsKey } from '../../src/app/model/entity/collections/rows.js'
import type { LogTail } from '../../src/app/model/entity/log/log-tail.js'
import {
  type EntityKey,
  type EntityTypeRow,
  entityName,
  keys,
  parseLogKey,
  type RowKey,
} from '../../src/app/model/entity/rows.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import { entityExists, type LogRow, logRowOf, tailOfRows } from '../../src/app/runtime/base/log.js'
import type { CopiedRow } from '../../src/app/runtime/base/messages.js'
import { hasShape, isEntityTypeRow } from '../../src/app/runtime/base/row-shapes.js'
import { entityRestorerOf } from '../../src/app/runtime/host/app.js'
import { expectKnownFormatRow } from '../../src/app/runtime/routing/app-format.js'
import { readRegistry } from '../../src/app/runtime/routing/registry.js'
import { decodeKey, encodeKey } from '../../src/client/data/keys.js'
import type { Holdfast } from '../../src/client/index.js'
import { storedSpan } from '../../src/client/scans/spans.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Key } from '../../src/common/base/ids.js'
import type { BackupExtract } from '../../src/server/backup/extract.js'
import type { KeySpan } from '../../src/server/backup/source.js'
import type { Terminal } from '../output/terminal.js'
import type { RestoreItem } from './types.js'

/** The entities of one type whose ids have a prefix. */
export interface EntityPrefix {
  readonly app: string
  readonly type: string
  readonly idPrefix: string
}

export const dueTimersOption = () =>
  new Option(
    '--due-timers <action>',
    "what to do with an entity's timers whose time has passed, and which may have fired",
  )
    .choices(['refuse', 'fire', 'drop'])
    .default('refuse')

/** No events describe a restore, so output that is derived from events alone does not follow it. */
export async function warnOfConsumers(
  terminal: Terminal,
  db: Holdfast,
  { app, type }: Omit<EntityPrefix, 'idPrefix'>,
): Promise<void> {
  for (const [name, { source }] of (await readRegistry(db, app)).entityTypes) {
    if (source !== type) continue
    const problem = `the consumer ${name} gets no events for a restored ${type}`
    terminal.note(`warning: ${problem}; unless it has withState, correct what it has derived from them yourself\n`)
  }
}

/** Returns the keys of the type's registration, and of its app's format. */
export function registryKeysOf({ app, type }: EntityPrefix): [registration: Key, format: Key] {
  return [encodeKey(keys.entityTypes(app, type)), encodeKey(keys.format(app))]
}

/** Returns the span of the selected logs in each shard. The extract must have the rows of `registryKeysOf`. */
export async function logSpansOf(extract: BackupExtract, selected: EntityPrefix): Promise<KeySpan[]> {
  const { app, type, idPrefix } = selected
  const { shards = 0 } = (await savedRegistration(extract, selected)) ?? {}
  // Without its terminator, an encoded string is a prefix of all longer ones.
  return Array.from({ length: shards }, (_, number) =>
    spanOfText(encodeKey(keys.entity({ shard: { app, type, number }, id: idPrefix })).slice(0, -1)),
  )
}

/** Returns the spans of the selected entities' rows. The extract must have their logs, which name the collections. */
export async function rowSpansOf(extract: BackupExtract, selected: EntityPrefix): Promise<KeySpan[]> {
  if ((await savedRegistration(extract, selected))?.collections === undefined) return []
  const names = new Set<string>()
  for await (const { tail } of savedEntities(extract, selected))
    for (const name of Object.keys(positionsAfter(tail))) names.add(name)
  // Here the terminator of the nested tuple goes too.
  return [...names].map((name) => spanOfText(encodeKey(rowsKey(selected, name, selected.idPrefix)).slice(0, -2)))
}

/** No UTF-8 text has the byte 0xff. */
function spanOfText(start: string): KeySpan {
  return { start: start as Key, end: `${start}\xff` as Key }
}

/** Returns null unless the backup has an entity type of that name. */
async function savedRegistration(extract: BackupExtract, selected: EntityPrefix): Promise<EntityTypeRow | null> {
  const { app, type } = selected
  const [registrationKey, formatKey] = registryKeysOf(selected)
  const [registration, format] = await Promise.all([extract.get(registrationKey), extract.get(formatKey)])
  if (format !== null) expectKnownFormatRow(app, decode(format.value))
  if (registration === null) return null
  const row = decode<EntityTypeRow>(registration.value)
  if (!hasShape(row, isEntityTypeRow))
    throw new HoldfastError('DATA_LOSS', `the backup has a malformed row for the type ${type}; pass an earlier --at`)
  return row.category === 'entity' ? row : null
}

/** Yields the selected entities that existed at the time of the backup. The extract must have `rowSpansOf`. */
export async function* entityItems(
  app: App,
  extract: BackupExtract,
  selected: EntityPrefix,
): AsyncGenerator<RestoreItem> {
  const { collections = [] } = (await savedRegistration(extract, selected)) ?? {}
  for await (const { key, tail } of savedEntities(extract, selected)) {
    const address = { type: selected.type, id: key.id }
    const positions = positionsAfter(tail)
    const rows = { collections, read: () => savedRows(extract, key, positions) }
    yield { name: entityName(key), restore: (options) => entityRestorerOf(app)(address, tail, { ...options, rows }) }
  }
}

async function* savedEntities(
  extract: BackupExtract,
  selected: EntityPrefix,
): AsyncGenerator<{ key: EntityKey; tail: LogTail }> {
  const { app, type } = selected
  for (const [number, span] of (await logSpansOf(extract, selected)).entries()) {
    for await (const id of idsIn(extract, span)) {
      const key: EntityKey = { shard: { app, type, number }, id }
      const { tail } = await tailOfRows(key, logRows(extract, key))
      if (entityExists(tail)) yield { key, tail: tail! }
    }
  }
}

async function* savedRows(extract: BackupExtract, entity: EntityKey, positions: Positions): AsyncGenerator<CopiedRow> {
  for (const [name, [generation]] of Object.entries(positions))
    for await (const { key, value } of extract.scan(rowSpan(entity, name, generation, [])))
      yield [name, parseRowKey(decodeKey(key)).values, value]
}

async function* idsIn(extract: BackupExtract, span: KeySpan): AsyncGenerator<string> {
  let previous: string | null = null
  for await (const { key } of extract.scan(span)) {
    const { id } = parseLogKey(decodeKey(key))
    if (id !== previous) yield id
    previous = id
  }
}

async function* logRows(extract: BackupExtract, entity: EntityKey): AsyncGenerator<LogRow> {
  for await (const { key, value, version } of extract.scan(storedSpan({ prefix: keys.entity(entity) })))
    yield logRowOf(decodeKey(key) as RowKey, value, version)
}
