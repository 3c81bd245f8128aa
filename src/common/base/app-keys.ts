import { KEYSPACES, storedKey } from './keyspace.js'
import { encodeTuple, type TupleElement } from './tuple.js'

/**
 * Key groups that begin with this element are reserved for the internal rows of apps, as in
 * `[['$app', 'shop', 'cart', 3], …]`. The store treats these rows like any others, so they are replicated, backed up and
 * covered by permissions. Only the SDK's scans and watches leave them out by default.
 */
export const APP_KEY_TAG = '$app'

/** The encoded key group without its terminator, which every longer key group with the tag begins with. */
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

/** Marks an app as restored from a backup. No host can start while this row exists. */
export interface RestoredRow {
  /** The cluster that was backed up. `atMs` is the point in time that was restored. */
  readonly cluster: string
  readonly atMs: number
}
