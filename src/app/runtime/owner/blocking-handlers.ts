/**
 * The commands and views that have recently blocked a host until it ended. A quarantine covers one input of one entity,
 * but clients choose both. So these handlers run with a time limit on all entities of their type (decision 0132).
 */
import type { Holdfast } from '../../../client/types.js'
import { keys, parseBlockingHandlerKey, type ShardKey } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'

export async function recordBlockingHandler(
  db: Holdfast,
  { app, type }: ShardKey,
  { handler, ttlMs }: { handler: string; ttlMs: number },
): Promise<void> {
  await db.put(keys.blockingHandlers(app, type, handler), true, { ttl: ttlMs, codec: 'msgpack' })
}

/** Lists a handler until the returned function is called. The unique `token` keeps other entries for it intact. */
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
      const handlers = []
      for await (const { key } of db.scan({ prefix: keys.blockingHandlers(this.#app), keysOnly: true }))
        handlers.push(parseBlockingHandlerKey(key))
      this.#handlers = handlers
    } catch {
      // The old list stays until the next refresh.
    } finally {
      this.#isReading = false
    }
  }
}
