/** The caller's side of restoring an entity. */
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { changedKeys, findCollection, type RegisteredCollection } from '../../model/entity/collections/registration.js'
import { addressOf, isQueue, type Positions } from '../../model/entity/collections/rows.js'
import { imageOf, type RestoreOutcome, type RestoreRules } from '../../model/entity/lifecycle/restore.js'
import type { LogTail } from '../../model/entity/log/log-tail.js'
import type { EntityTypeRow } from '../../model/entity/rows.js'
import { encodeChecked } from '../../model/entity/values/values.js'
import {
  COPIED_ROWS_MAX,
  type CopiedRow,
  type EntityAddress,
  type RestoreRequest,
  type RowsWanted,
} from '../base/messages.js'
import { type AppContext, requestRepair, requireEntityType } from './built-in.js'

const PAGE_BYTES_TARGET = 256 * 1024

/** The rows that a backup has of one entity. */
interface SavedRows {
  /** The collections that were registered at the time. */
  readonly collections: readonly RegisteredCollection[]
  read(): AsyncIterable<CopiedRow>
}

interface RestoreOptions extends RestoreRules {
  readonly dryRun: boolean
  /** `keep` leaves the entity's rows as they are. By default, the store must still have those of the earlier state. */
  readonly rows?: 'keep' | SavedRows | undefined
}

/**
 * Asks the owner of an entity to restore an earlier state. `tail` is a snapshot with the commits after it, from the
 * entity's own log or from a backup. The state after the last of them is committed as the new one.
 */
export type EntityRestorer = (address: EntityAddress, tail: LogTail, options: RestoreOptions) => Promise<RestoreOutcome>

export function entityRestorer(context: AppContext): EntityRestorer {
  return async ({ type, id }, tail, { overwrite, includeErased, dueTimers, dryRun, rows }) => {
    const registered = await requireEntityType(context, 'entity', type)
    const { collections = {}, ...withoutRows } = imageOf(tail)
    const reason = typeof rows === 'object' ? whyUnfit(collections, rows, registered) : null
    if (reason !== null) return { status: 'conflict', reason }
    // A host of 0.8.0 refuses the fields that it does not know.
    const knowsRows = context.directory.format >= FORMAT_OF_0_9 || Object.keys(collections).length > 0
    const image = encodeChecked('the state', knowsRows ? { ...withoutRows, collections } : withoutRows, context.limits)
    const send = (mode: RestoreRequest['rows']) => {
      const rules = {
        overwrite,
        includeErased,
        dueTimers,
        dryRun,
        ...(knowsRows && mode !== undefined && { rows: mode }),
      }
      const request = { op: 'restore', type, id, image, ...rules } as const
      if (dryRun) return context.requests.query(request, context.timeoutMs).promise
      return requestRepair(context, request, `${type}/${id} may have been restored`)
    }
    if (typeof rows !== 'object') return (await send(rows)) as RestoreOutcome
    const reply = (await send('copy')) as RestoreOutcome | RowsWanted
    if (reply.status !== 'rowsWanted') return reply
    const { generation } = reply
    for await (const page of inPages(rows.read())) {
      const encoded = encodeChecked('the rows', page, context.limits)
      await context.requests.query({ op: 'copyRows', type, id, generation, rows: encoded }, context.timeoutMs).promise
    }
    return (await send(generation)) as RestoreOutcome
  }
}

/** Says why nothing would find these rows in the app as it is now. Returns null if they fit. */
function whyUnfit(positions: Positions, saved: SavedRows, registered: EntityTypeRow): string | null {
  const names = Object.keys(positions).filter((name) => !isQueue(name))
  const unknown = names.find((name) => findCollection(registered, name) === undefined)
  if (unknown !== undefined) return `it has rows of the collection ${unknown}; first deploy code that declares it`
  const [changed] = changedKeys(
    { collections: saved.collections.filter(({ name }) => names.includes(name)) },
    registered,
  )
  return changed === undefined ? null : `${changed}; restore it into an app that has the earlier key`
}

async function* inPages(rows: AsyncIterable<CopiedRow>): AsyncGenerator<CopiedRow[]> {
  let page: CopiedRow[] = []
  let bytes = 0
  for await (const row of rows) {
    const [name, key, value] = row
    const rowBytes = addressOf(name, key).local.length + value.length
    if (page.length === COPIED_ROWS_MAX || (page.length > 0 && bytes + rowBytes > PAGE_BYTES_TARGET)) {
      yield page
      page = []
      bytes = 0
    }
    page.push(row)
    bytes += rowBytes
  }
  if (page.length > 0) yield page
}
