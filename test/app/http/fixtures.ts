import { z } from 'zod'
import { type CreateAppOptions, createApp, entity } from '../../../src/app/index.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { LocalCluster } from '../../../src/testing/index.js'

export const Cart = entity(
  'cart',
  {
    initialState: () => ({ count: 0 }),
    events: { added: (state, count: number) => (state.count += count) },
    shards: 1,
  },
  {
    schemas: { add: [z.object({ quantity: z.int().positive().default(1) })], whoAmI: [] },
    commands: {
      add(ctx, item: { quantity: number }) {
        ctx.emit('added', item.quantity)
        return ctx.state.count
      },
      whoAmI: (ctx) => ctx.caller,
      credit: (ctx) => ctx.emit('added', 1_000),
    },
    views: { count: (state) => state.count, secret: () => 'secret' },
  },
)

export const STREAM = { accept: 'text/event-stream' }

export function openApp({ db }: LocalCluster, options: Partial<CreateAppOptions>) {
  const logger = toLeveledLogger(silentLogger)
  return createApp(db, { name: 'shop', timeout: '1m', watchdogTimeout: 0, logger, ...options })
}

export function post(body?: unknown, headers: Record<string, string> = {}): RequestInit {
  return { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } }
}

/** Yields the data of server-sent events as they arrive. */
export async function* eventsOf(response: Response): AsyncGenerator<unknown> {
  let rest = ''
  for await (const chunk of response.body!) {
    const lines = (rest + Buffer.from(chunk).toString()).split('\n')
    rest = lines.pop()!
    for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice('data: '.length))
  }
}
