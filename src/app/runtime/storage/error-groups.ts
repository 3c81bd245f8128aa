/**
 * Stores the errors of an app in groups, with one row for each operation, class and source line.
 *
 * A row expires by its TTL, so that needs no host. All rows of an app are in one key group, and so in one range.
 *
 * The logs have the errors too, but a storm exceeds their rate limit, and self-managed hosts have neither stored logs
 * nor a runner. The message is not part of a group's key, because it has ids and visitors' input.
 */

import type { Holdfast } from '../../../client/types.js'
import { countUpTo, isCount, isString, optional, withFields } from '../../../common/base/checks.js'
import { keys, type RowKey } from '../../model/entity/rows.js'
import type { FailureSource, Operation } from '../base/operations.js'
import { hasShape } from '../base/row-shapes.js'

/** How long the logs of an app are kept, and an error group after its last error. */
export const LOG_AGE_MS_MAX = 3 * 86_400_000
/** A new group beyond this number replaces the one that has been quiet for longest. */
export const ERROR_GROUPS_MAX = 100
const WRITE_TIMEOUT_MS = 3_000
const DATE_MS_MAX = 8.64e15

export interface Occurrence {
  /** Cluster time, in milliseconds since the Unix epoch. */
  readonly at: number
  /** Missing for a self-managed host. */
  readonly release?: number
}

export interface ErrorGroup {
  readonly operation: Operation
  /** The name of the error's class. */
  readonly name: string
  /** Where the app's code has thrown, as in `cart.ts:12`. It is empty if the error has no stack trace that says so. */
  readonly line: string
  readonly count: number
  readonly first: Occurrence
  readonly last: Occurrence
  /** One of the latest errors. */
  readonly sample: {
    readonly message: string
    /** The class and message of the innermost cause, if there is one. Without it, `fetch failed` says little. */
    readonly cause?: string
    /** The frames, and the errors that have caused this one. */
    readonly stack: string
    readonly source?: FailureSource
  }
}

const isOccurrence = withFields({ at: countUpTo(DATE_MS_MAX), release: optional(isCount) })
const isErrorGroup = withFields({
  operation: withFields({ kind: isString, type: isString, name: isString }),
  name: isString,
  line: isString,
  count: isCount,
  first: isOccurrence,
  last: isOccurrence,
  sample: withFields({
    message: isString,
    cause: optional(isString),
    stack: isString,
    source: optional(withFields({ category: isString, type: isWellFormed, id: isWellFormed })),
  }),
})

/** Only such a text can be encoded for a URL. */
function isWellFormed(value: unknown): boolean {
  return typeof value === 'string' && value.isWellFormed()
}

/** Returns the groups with their ids, the one with the latest error first. It skips a row that no host has written. */
export async function readErrorGroups(db: Holdfast, app: string): Promise<(ErrorGroup & { readonly id: string })[]> {
  const groups: (ErrorGroup & { id: string })[] = []
  for await (const { key, value } of db.scan<ErrorGroup>({ prefix: keys.errorGroups(app), limit: ERROR_GROUPS_MAX })) {
    if (hasShape(value, isErrorGroup)) groups.push({ ...value, id: idOf(key as RowKey) })
  }
  return groups.sort((a, b) => b.last.at - a.last.at)
}

/**
 * Adds the errors that a host has collected to the stored groups with the same ids, in one transaction.
 *
 * @param incarnation - The version of the app's incarnation row. Nothing is written once the app has been deleted.
 */
export function addErrorGroups(
  db: Holdfast,
  { app, incarnation }: { readonly app: string; readonly incarnation: number },
  additions: ReadonlyMap<string, ErrorGroup>,
): Promise<void> {
  const ids = [...additions.keys()]
  return db.transaction(
    async (tx) => {
      tx.check({ check: keys.incarnation(app), ifVersion: incarnation })
      const others: { key: RowKey; version: number }[] = []
      for await (const { key, version } of tx.scan({ prefix: keys.errorGroups(app), keysOnly: true })) {
        if (!additions.has(idOf(key as RowKey))) others.push({ key: key as RowKey, version })
      }
      const stored = await tx.getMany<ErrorGroup>(ids.map((id) => keys.errorGroups(app, id)))
      for (const [at, id] of ids.entries()) {
        const group = mergeGroups(hasShape(stored[at], isErrorGroup) ? stored[at] : undefined, additions.get(id)!)
        tx.put(keys.errorGroups(app, id), group, { codec: 'msgpack', ttl: LOG_AGE_MS_MAX })
      }
      const latestFirst = others.sort((a, b) => b.version - a.version)
      for (const { key } of latestFirst.slice(ERROR_GROUPS_MAX - ids.length)) tx.delete(key)
    },
    { timeout: WRITE_TIMEOUT_MS },
  )
}

/** Combines two records of one group. Hosts write at their own pace, so `added` need not be the later one. */
export function mergeGroups(known: ErrorGroup | undefined, added: ErrorGroup): ErrorGroup {
  if (known === undefined) return added
  const later = added.last.at >= known.last.at ? added : known
  const first = added.first.at < known.first.at ? added.first : known.first
  return { ...later, first, count: known.count + added.count }
}

function idOf(key: RowKey): string {
  return String(key[1])
}
