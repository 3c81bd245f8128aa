import { valueToJson } from '../../client/data/value-json.js'
import { boundedDiff } from '../entity/patch.js'
import { every } from '../host/timing.js'
import type { ErrorResponse } from './errors.js'
import type { Exchange, GatewayState } from './exchange.js'

/** How long an EventSource waits before it connects again. */
const RETRY_MS = 500

export interface ViewStream {
  readonly updates: AsyncIterable<{ revision: number; value: unknown }>
  readonly mode: 'values' | 'patches'
}

/**
 * Streams view updates as server-sent events. The next update is pulled only after the previous one is written, so a
 * slow client skips values instead of growing a buffer.
 */
export async function sendStream(
  { clock, limits }: GatewayState,
  exchange: Exchange,
  stream: ViewStream,
): Promise<void> {
  const { response } = exchange
  const dataOf = stream.mode === 'patches' ? createDiffer(exchange) : (json: unknown) => json
  await begin(exchange)
  const stop = every(clock, limits.keepAliveMs, () => response.writableLength === 0 && response.write(':\n\n'))
  try {
    for await (const { revision, value } of stream.updates) {
      exchange.admit()
      await exchange.send('write', `id: ${revision}\ndata: ${JSON.stringify(dataOf(valueToJson(value)))}\n\n`)
    }
  } finally {
    stop()
  }
  await exchange.send('end', '')
}

/**
 * Ends a stream with a `failure` event. Its empty id makes the browser reconnect at the current value, since resuming
 * from the same revision might fail forever.
 */
export async function failStream(exchange: Exchange, { body }: ErrorResponse): Promise<void> {
  if (!exchange.response.headersSent) await begin(exchange)
  await exchange.send('end', `event: failure\nid:\ndata: ${JSON.stringify(body)}\n\n`)
}

function begin(exchange: Exchange): Promise<void> {
  exchange.writeHead(200, 'text/event-stream')
  return exchange.send('write', `retry: ${RETRY_MS}\n\n`)
}

/**
 * Returns a function that diffs each value against the previous one. The host's own patches cannot be used, because
 * their paths lack the `$object` wrappers of the JSON form.
 */
function createDiffer(exchange: Exchange): (json: unknown) => unknown {
  let base = { json: undefined as unknown, bytes: 0 }
  return (json) => {
    const before = base
    base = { json, bytes: JSON.stringify(json).length }
    exchange.trackMemory(base.bytes - before.bytes)
    return boundedDiff(before.json, json)
  }
}
