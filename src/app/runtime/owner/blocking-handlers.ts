/**
 * Lists the commands and views that have recently blocked a host's event loop for so long that its watchdog ended it.
 *
 * The watchdog also quarantines the invocation, but only on its own entity. A client could hang the next host by
 * changing either the input or the entity's id. So a listed handler runs with a time limit on all entities of its type,
 * until its entry expires (decision 0048).
 */
import type { Holdfast } from '../../../client/types.js'
import { keys, parseBlockingHandlerKey, type ShardKey } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'

/** Lists a handler whose host the watchdog is about to end. */
export async function recordBlockingHandler(
  db: Holdfast,
  { app, type }: ShardKey,
  { handler, ttlMs }: { handler: string; ttlMs: number },
): Promise<void> {
  await db.put(keys.blockingHandlers(app, type, handler), true, { ttl: ttlMs, codec: 'msgpack' })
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
  await db.put(key, true, { ttl: ttlMs, codec: 'msgpack' })
  return () => db.delete(key)
}

/** A host's copy of the list. */
export class BlockingHandlers {
  readonly #ports: AppPorts
  readonly #app: string
  #handlers: readonly { readonly type: unknown; readonly handler: unknown }[] = []
  #isReading = false

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.#app = app
  }

  has(type: string, handler: string): boolean {
    return this.#handlers.some((each) => each.type === type && each.handler === handler)
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    const { db, userCode } = this.#ports
    if (userCode.timeLimit === undefined || this.#isReading) return
    this.#isReading = true
    try {
      const rows = db.scan({ prefix: keys.blockingHandlers(this.#app), keysOnly: true })
      this.#handlers = await Array.fromAsync(rows, ({ key }) => parseBlockingHandlerKey(key))
    } catch {
      // The old list stays until the next refresh.
    } finally {
      this.#isReading = false
    }
  }
}
