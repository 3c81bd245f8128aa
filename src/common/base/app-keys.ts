import { KEYSPACES, storedKey } from './keyspace.js'
import { encodeTuple, type TupleElement } from './tuple.js'

/**
 * Marks the internal rows of apps (entities, workflows and consumers). Their keys are tuples whose key group, the
 * leading nested tuple, begins with this tag, as in `[['$app', 'shop', 'cart', 3], …]`. The store treats these rows
 * like any others, so they are replicated, backed up and covered by permissions. Only the SDK's scans and watches leave
 * them out by default.
 */
export const APP_KEY_TAG = '$app'

/**
 * The bytes that all these keys begin with: the encoding of `[['$app']]` without the byte that closes the nested tuple.
 */
const PREFIX = encodeTuple([[APP_KEY_TAG]]).slice(0, -1)

/** The stored keys of the internal rows of all apps. */
export const APP_ROWS_SPAN = {
  start: storedKey(KEYSPACES.tuple, PREFIX),
  end: storedKey(KEYSPACES.tuple, `${PREFIX}\xff`),
}

/** The keys of the app rows that a restore reads or writes. src/app/entity/rows.ts describes these and all others. */
export const appKeys = {
  apps: (...app: [string] | []): readonly TupleElement[] => [[APP_KEY_TAG], ...app],
  restored: (app: string): readonly TupleElement[] => [[APP_KEY_TAG, app], 'restored'],
  hosts: (app: string, ...name: [string] | []): readonly TupleElement[] => [[APP_KEY_TAG, app], 'hosts', ...name],
  heartbeat: (app: string, name: string): readonly TupleElement[] => [[APP_KEY_TAG, app], 'heartbeats', name],
}

/**
 * Marks an app as restored from a backup. No host (a process that runs the app's code) can start while this row exists.
 */
export interface RestoredRow {
  /** The cluster that was backed up. `atMs` is the point in time that was restored. */
  readonly cluster: string
  readonly atMs: number
}
