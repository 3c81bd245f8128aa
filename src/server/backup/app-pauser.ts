import { decodeKey, encodeKey } from '../../client/data/keys.js'
import { encodeValue } from '../../client/data/values.js'
import { storedSpan } from '../../client/scans/spans.js'
import { appKeys, type RestoredRow } from '../../common/base/app-keys.js'
import type { Key, Version } from '../../common/base/ids.js'
import { contains } from '../../common/base/span.js'
import type { StateRecord } from '../../store/kv/types.js'

/** The keys of the app index, which has one row for each app in the cluster. */
export const APP_INDEX_SPAN = storedSpan({ prefix: appKeys.apps() })

/**
 * Computes the writes that pause all apps (entities, workflows and consumers) in a restored cluster. These writes are
 * its only difference from the backup.
 *
 * The original cluster may still be running, and so may its hosts, the processes that execute an app's code. So for
 * each app:
 *
 * - A marker row is added that keeps new hosts from starting. They would repeat the original's pending work.
 * - The rows that register its hosts are deleted. They would route callers to the original's hosts.
 */
export class AppPauser {
  /** The newest record of each app in the index. */
  readonly #apps = new Map<string, { readonly version: Version; readonly exists: boolean }>()
  /** Maps the keys of each host's registration and heartbeat to its app. */
  readonly #hosts = new Map<Key, string>()

  /** Notes the apps and hosts among the restored records. */
  observe(records: readonly StateRecord[]): void {
    for (const { key, version, value } of records) {
      const isApp = contains(APP_INDEX_SPAN, key)
      // The substring test avoids decoding every key of the backup.
      if (!isApp && !key.includes('hosts')) continue
      const decoded = decodeKey(key)
      if (!Array.isArray(decoded)) continue
      // An app's key is [['$app'], APP], and a host's key is [['$app', APP], 'hosts', HOST].
      const [group, second, third] = decoded as unknown[]
      if (isApp && typeof second === 'string' && version > (this.#apps.get(second)?.version ?? 0))
        this.#apps.set(second, { version, exists: value !== null })
      const [, app] = Array.isArray(group) ? (group as unknown[]) : []
      if (typeof app === 'string' && typeof third === 'string' && key === encodeKey(appKeys.hosts(app, third)))
        this.#hosts.set(key, app).set(encodeKey(appKeys.heartbeat(app, third)), app)
    }
  }

  /** Returns the rows to write, once all records have been observed. */
  rows(restored: RestoredRow): Omit<StateRecord, 'version'>[] {
    const apps = new Set([...this.#apps].flatMap(([app, { exists }]) => (exists ? app : [])))
    const hosts = [...this.#hosts].filter(([, app]) => apps.has(app))
    return [
      ...hosts.map(([key]) => ({ key, codec: 'bytes', value: null }) as const),
      ...[...apps].map(
        (app) =>
          ({
            key: encodeKey(appKeys.restored(app)),
            codec: 'msgpack',
            value: encodeValue(restored, 'msgpack'),
          }) as const,
      ),
    ]
  }
}
