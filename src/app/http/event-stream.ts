import { valueToJson } from '../../client/data/value-json.js'
import { boundedDiff } from '../entity/patch.js'
import { every } from '../host/timing.js'
import type { Exchange, Shared } from './exchange.js'
import type { Problem } from './problems.js'

/** How long an EventSource waits before it connects again. */
const RETRY_MS = 500

export interface Stream {
  readonly updates: AsyncIterable<{ revision: number; value: unknown }>
  readonly as: 'values' | 'patches'
}

/** Takes an update only once the last one is out, so a slow reader skips values instead of piling them up. */
export async function sendStream({ clock, limits }: Shared, exchange: Exchange, stream: Stream): Promise<void> {
  const { response } = exchange
  const dataOf = stream.as === 'patches' ? patches(exchange) : (json: unknown) => json
  await begin(exchange)
  const stop = every(clock, limits.keepAliveMs, () => response.writableLength === 0 && response.write(':\n\n'))
  try {
    for await (const { revision: n, value } of stream.updates) {
      exchange.admit()
      await exchange.send('write', `id: ${n}\ndata: ${JSON.stringify(dataOf(valueToJson(value)))}\n\n`)
    }
  } finally {
    stop()
  }
  await exchange.send('end', '')
}

/** The empty id makes the next try begin at the present: from the same place it might fail for ever. */
export async function failStream(exchange: Exchange, { body }: Problem): Promise<void> {
  if (!exchange.response.headersSent) await begin(exchange)
  await exchange.send('end', `event: failure\nid:\ndata: ${JSON.stringify(body)}\n\n`)
}

function begin(exchange: Exchange): Promise<void> {
  exchange.begin(200, 'text/event-stream')
  return exchange.send('write', `retry: ${RETRY_MS}\n\n`)
}

/** Not the patches of the host, whose paths would miss the `$object` wrappers of the JSON form. */
function patches(exchange: Exchange): (json: unknown) => unknown {
  let base = { json: undefined as unknown, bytes: 0 }
  return (json) => {
    const before = base
    base = { json, bytes: JSON.stringify(json).length }
    exchange.hold(base.bytes - before.bytes)
    return boundedDiff(before.json, json)
  }
}
