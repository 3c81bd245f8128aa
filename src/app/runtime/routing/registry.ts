/**
 * The registry of an app lists its hosts and entity types. It changes rarely, and every change also rewrites one marker
 * row. Processes poll the marker, and scan the registry only when it has changed (decision 0053).
 */
import type { BatchOperation, Holdfast } from '../../../client/types.js'
import { type EntityTypeRow, type HostRow, keys, type RowKey } from '../../model/entity/rows.js'

/** A host's row with its store version. */
export type RegisteredHost = HostRow & { readonly version: number }

export interface Registry {
  /** All registered hosts, including expired ones, ordered by name. */
  readonly hosts: ReadonlyMap<string, RegisteredHost>
  readonly entityTypes: ReadonlyMap<string, EntityTypeRow>
  /** The store version of the marker, or 0 if there is no marker. */
  readonly version: number
}

/** Returns the write that must be part of every batch that changes the registry. */
export function registryChange(app: string): BatchOperation {
  return { put: keys.registryChanged(app), value: null, codec: 'msgpack' }
}

export async function readRegistry(db: Holdfast, app: string): Promise<Registry> {
  const hosts = new Map<string, RegisteredHost>()
  const entityTypes = new Map<string, EntityTypeRow>()
  const span = { start: keys.entityTypes(app), end: [...keys.registryChanged(app), 0] }
  let markerVersion = 0
  for await (const { key, value, version } of db.scan(span)) {
    const [, table, name] = key as RowKey
    if (table === 'hostedTypes') entityTypes.set(name as string, value as EntityTypeRow)
    if (table === 'hosts') hosts.set(name as string, { ...(value as HostRow), version })
    if (table === 'hostsChanged') markerVersion = version
  }
  return { hosts, entityTypes, version: markerVersion }
}
