/**
 * Checks the rows that an app's hosts write, and that runners, the console and the CLI read for all apps at once. These
 * readers are trusted more than the app (decision 0232).
 */
import { encodeKey } from '../../../client/data/keys.js'
import type { Entry, Holdfast } from '../../../client/types.js'
import {
  countUpTo,
  isCount,
  isNumber,
  isString,
  isWithinDepth,
  listOf,
  optional,
  orNull,
  recordOf,
  type Validator,
  withFields,
} from '../../../common/base/checks.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { formatKey } from '../../../common/base/format-key.js'
import { describeUnsupportedData } from '../../../common/base/library.js'
import { quoteForShell } from '../../../common/base/shell.js'
import { SHARDS_MAX } from '../../model/entity/definition.js'
import type { RowKey } from '../../model/entity/rows.js'

/** More than any value has that the SDK encodes, and far less than what overflows the stack. */
export const ROW_DEPTH_MAX = 300

export const isStrings = listOf(isString)

export const isHomeRow = withFields({
  cluster: isString,
  pausedBy: optional((value) => ['operator', 'recovery', 'recovery under load'].includes(value as string)),
  restoredAtMs: optional(isNumber),
  firstGeneration: optional(isCount),
  format: optional(isCount),
})

export const isHostRow = withFields({
  address: isString,
  cluster: isString,
  protocols: listOf(isCount),
  libraryVersion: isString,
  entityTypes: listOf(withFields({ type: isString, schemaVersion: isCount, indexes: optional(isStrings) })),
  taskIds: isStrings,
  schedules: isStrings,
  planned: optional(withFields({ id: isCount, generation: isCount })),
  livenessTimeoutMs: isNumber,
  silentSinceMs: orNull(isNumber),
})

export const isHeartbeatRow = withFields({
  overload: optional(withFields({ queue: isString, waitMs: isNumber })),
  failing: optional(
    listOf(withFields({ kind: isString, type: isString, name: isString, failed: isCount, total: isCount })),
  ),
  shards: isCount,
  activations: isCount,
  tasks: recordOf(withFields({ concurrency: isNumber, running: isNumber })),
  queued: recordOf(isNumber),
})

export const ENTITY_TYPE_FIELDS = {
  category: isString,
  source: optional(isString),
  retentionHoldMs: optional(orNull(isNumber)),
  earlierHold: optional(withFields({ ms: orNull(isNumber), untilMs: isNumber })),
  // Readers allocate and read something for each shard.
  shards: countUpTo(SHARDS_MAX),
  schemaVersion: isCount,
  members: isStrings,
  collections: optional(listOf(withFields({ name: isString, key: isStrings }))),
}
export const isEntityTypeRow = withFields(ENTITY_TYPE_FIELDS)

export const isIndexCatalog = withFields({
  format: isCount,
  indexes: listOf(withFields({ id: isCount, name: isString })),
  dropped: listOf(isCount),
  current: withFields({ signatures: isStrings }),
  previous: isStrings,
})

/** A row has a value that Holdfast would not have written. */
export class MalformedRowError extends HoldfastError {
  constructor(key: Entry['key']) {
    const advice = 'Find out who has written it, and then restart the app or deploy it again'
    super('DATA_LOSS', `a row is malformed; delete it with \`${deleteCommandOf(key)}\`. ${advice}`)
  }
}

/**
 * A format number in the registry shows that an app is from before 0.7.0. Any host can write such a row, which then
 * prevents deploys and the deletion of its app. So the error names the row, as for a malformed one.
 */
export class UnsupportedAppError extends HoldfastError {
  constructor(app: string, evidence: string, key: Entry['key']) {
    const refusal = describeUnsupportedData(`the app ${app} has ${evidence}`)
    const ifForged = `If no such version has ever run this app, the row is forged: delete it with \`${deleteCommandOf(key)}\``
    super('FAILED_PRECONDITION', `${refusal}. ${ifForged}`)
  }
}

function deleteCommandOf(key: Entry['key']): string {
  // The writer has chosen the key. With a backtick, it could make the advice show a command of its own.
  const json = formatKey(encodeKey(key)).replaceAll('`', '\\u0060')
  return `holdfast delete ${quoteForShell(json)}`
}

export function hasShape(value: unknown, shape: Validator): boolean {
  return shape(value) && isWithinDepth(value, ROW_DEPTH_MAX)
}

/** @throws MalformedRowError unless the value has the shape. */
export function checkedValue<T>({ key, value }: Pick<Entry, 'key' | 'value'>, shape: Validator): T {
  if (!hasShape(value, shape)) throw new MalformedRowError(key)
  return value as T
}

/** Like `db.getEntry`, but throws a `MalformedRowError` unless the value has the shape. */
export async function readChecked<T>(db: Holdfast, key: RowKey, shape: Validator): Promise<Entry<T> | undefined> {
  const entry = await db.getEntry(key)
  return entry && { ...entry, value: checkedValue<T>(entry, shape) }
}

/** Lists something of several apps, without those whose rows are malformed or too old. `holdfast app list` reports these. */
export async function listOfIntactApps<T>(apps: readonly string[], list: (app: string) => Promise<T[]>): Promise<T[]> {
  const skipIfUnreadable = (error: unknown) => {
    const isUnreadable = error instanceof MalformedRowError || error instanceof UnsupportedAppError
    if (apps.length > 1 && isUnreadable) return []
    throw error
  }
  const lists = await Promise.all(apps.map((app) => list(app).catch(skipIfUnreadable)))
  return lists.flat()
}
