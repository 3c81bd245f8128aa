/**
 * Lists the commands and views that have recently blocked a host's event loop for so long that its watchdog ended it.
 *
 * The watchdog also quarantines the invocation, but only on its own entity. A client could hang the next host by
 * changing either the input or the entity's id. So a listed handler runs with a time limit on all entities of its type,
 * until its entry expires (decision 0048).
 *
 * Each new entry counts as a change of the registry, which hosts poll anyway. So they need not poll an empty list.
 */
import type { Holdfast } from '../../../client/types.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { keys, parseBlockingHandlerKey, type RowKey, registryChange, type ShardKey } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'
import type { Directory } from '../routing/directory.js'

/** Lists a handler whose host the watchdog is about to end. */
export async function recordBlockingHandler(
  db: Holdfast,
  { app, type }: ShardKey,
  { handler, ttlMs }: { handler: string; ttlMs: number },
): Promise<void> {
  await addEntry(db, app, { key: keys.blockingHandlers(app, type, handler), ttlMs })
}

/**
 * Lists a handler that is still running, but has been for so long that other hosts may take over its shard. If it
 * returns after all, call the returned function to withdraw the entry. The unique `token` keeps that from deleting the
 * entries that others have written for the same handler.
 */
export async function recordSuspectedHandler(
  db: Holdfast,
  { app, type }: ShardKey,
  { handler, ttlMs, token }: { handler: string; ttlMs: number; token: string },
): Promise<() => Promise<unknown>> {
  const key = keys.blockingHandlers(app, type, handler, token)
  await addEntry(db, app, { key, ttlMs })
  return () => db.delete(key)
}

async function addEntry(db: Holdfast, app: string, { key, ttlMs }: { key: RowKey; ttlMs: number }): Promise<void> {
  await db.batch([{ put: key, value: true, ttl: ttlMs, codec: 'msgpack' }, registryChange(app)])
}

/** A host's copy of the list. */
export class BlockingHandlers {
  readonly #ports: AppPorts
  readonly #directory: Directory
  #handlers: readonly { readonly type: unknown; readonly handler: unknown }[] = []
  #isReading = false
  /** The version of the registry that was known before the list was last read. */
  #readAtVersion: number | null = null

  constructor(ports: AppPorts, directory: Directory) {
    this.#ports = ports
    this.#directory = directory
  }

  has(type: string, handler: string): boolean {
    return this.#handlers.some((each) => each.type === type && each.handler === handler)
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    const { db, userCode } = this.#ports
    if (userCode.timeLimit === undefined || this.#isReading || !this.#mayHaveChanged()) return
    this.#isReading = true
    const { app, registryVersion } = this.#directory
    try {
      const rows = db.scan({ prefix: keys.blockingHandlers(app), keysOnly: true })
      this.#handlers = await Array.fromAsync(rows, ({ key }) => parseBlockingHandlerKey(key))
      this.#readAtVersion = registryVersion
    } catch {
      // The old list stays until the next refresh.
    } finally {
      this.#isReading = false
    }
  }

  #mayHaveChanged(): boolean {
    const { format, registryVersion } = this.#directory
    // A watchdog of 0.8.0 adds its entries silently. Without the marker, the version stays 0 whatever happens.
    const areEntriesAnnounced = format >= FORMAT_OF_0_9 && registryVersion !== 0
    // Nothing announces that an entry has expired or was withdrawn.
    return !areEntriesAnnounced || registryVersion !== this.#readAtVersion || this.#handlers.length > 0
  }
}
