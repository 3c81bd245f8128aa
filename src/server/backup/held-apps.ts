import type { Key, Version } from '../../common/base/ids.js'
import { contains } from '../../common/base/span.js'
import { decodeKey, encodeKey } from '../../client/data/keys.js'
import { storedSpan } from '../../client/scans/spans.js'
import { keys, type RestoredRow, type RowKey } from '../../app/entity/rows.js'
import { encode } from '../../app/entity/values.js'
import type { StateRecord } from '../../store/kv/types.js'

export const APPS_SPAN = storedSpan({ prefix: keys.apps() })

/**
 * The only rows in which a restored cluster differs from its backup. The original may still run: so each app gets a row
 * that keeps hosts from doing what it owes, and loses the rows that would lead callers to the original's hosts.
 */
export class HeldApps {
  /** The newest record of each app in the index. */
  readonly #apps = new Map<string, { readonly version: Version; readonly exists: boolean }>()
  /** Keys of the form of a host's. A user may have such keys too, outside of any app. */
  readonly #hosts = new Map<Key, string>()

  see(records: readonly StateRecord[]): void {
    for (const { key, version, value } of records) {
      const isApp = contains(APPS_SPAN, key)
      if (!isApp && !key.includes('hosts')) continue
      const decoded = decodeKey(key)
      if (!Array.isArray(decoded)) continue
      const [group, second, third] = decoded as RowKey
      if (isApp && typeof second === 'string' && version > (this.#apps.get(second)?.version ?? 0))
        this.#apps.set(second, { version, exists: value !== null })
      const [, app] = Array.isArray(group) ? (group as RowKey) : []
      if (typeof app === 'string' && typeof third === 'string' && key === encodeKey(keys.hosts(app, third)))
        this.#hosts.set(key, app)
    }
  }

  rows(restored: RestoredRow): Omit<StateRecord, 'version'>[] {
    const apps = new Set([...this.#apps].flatMap(([app, { exists }]) => (exists ? app : [])))
    const hosts = [...this.#hosts].filter(([, app]) => apps.has(app))
    return [
      ...hosts.map(([key]) => ({ key, codec: 'bytes', value: null }) as const),
      ...[...apps].map(
        (app) => ({ key: encodeKey(keys.restored(app)), codec: 'msgpack', value: encode(restored) }) as const,
      ),
    ]
  }
}
