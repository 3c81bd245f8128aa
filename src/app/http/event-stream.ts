import { valueToJson } from '../../client/data/value-json.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type DiffOptions, diff } from '../entity/patch/diff.js'
import { every } from '../host/timing.js'
import type { Access, Action } from './access.js'
import type { ErrorResponse } from './errors.js'
import type { Exchange } from './exchange.js'

/** How long an EventSource waits before it connects again. */
const RETRY_MS = 500

/** What the events of a view's stream carry. `patches` are plain RFC 6902, and `splices` may also use `splice`. */
export const STREAM_MODES = ['values', 'patches', 'splices'] as const
export type StreamMode = (typeof STREAM_MODES)[number]

export interface ViewStream {
  readonly updates: AsyncIterable<{ revision: number; value: unknown }>
  readonly mode: StreamMode
  readonly access: Access
  readonly action: Action
}

/**
 * Streams view updates as server-sent events. The next update is pulled only after the previous one is written, so a
 * slow client skips values instead of growing a buffer.
 */
export async function sendStream(exchange: Exchange, stream: ViewStream): Promise<void> {
  const { clock, limits, streamMsMax } = exchange.shared
  const dataOf =
    stream.mode === 'values'
      ? (json: unknown) => json
      : createDiffer(exchange, { isStandard: stream.mode === 'patches' })
  let denial: unknown
  await begin(exchange)
  const timerCancels = [
    every(clock, limits.keepAliveMs, () => void exchange.send('write', ':\n\n')),
    clock.setTimer(streamMsMax, () => exchange.interrupt()),
    keepRenewingAccess(exchange, stream, (error) => {
      denial ??= error
      exchange.interrupt()
    }),
  ]
  try {
    for await (const { revision, value } of stream.updates) {
      await stream.access.expectValid()
      if (exchange.signal.aborted) break
      exchange.admit()
      await exchange.send('write', `id: ${revision}\ndata: ${JSON.stringify(dataOf(valueToJson(value)))}\n\n`)
    }
  } finally {
    for (const cancel of timerCancels) cancel()
  }
  if (denial !== undefined) throw denial
  await exchange.send('end', '')
}

/** Checks the caller's access periodically. A check that hangs counts as failed. Returns a function that stops this. */
function keepRenewingAccess({ shared }: Exchange, { access, action }: ViewStream, onDenied: (error: unknown) => void) {
  let isChecking = false
  return every(shared.clock, shared.limits.reauthenticateMs, () => {
    if (isChecking) return onDenied(new HoldfastError('UNAVAILABLE', "the caller's access was not confirmed in time"))
    isChecking = true
    access.renew(action).then(() => {
      isChecking = false
    }, onDenied)
  })
}

/**
 * Ends a stream with a `failure` event. Its empty id makes the browser reconnect at the current value, since resuming
 * from the same revision might fail forever.
 */
export async function failStream(exchange: Exchange, { body }: ErrorResponse): Promise<void> {
  if (exchange.status === null) await begin(exchange)
  await exchange.send('end', `event: failure\nid:\ndata: ${JSON.stringify(body)}\n\n`)
}

function begin(exchange: Exchange): Promise<void> {
  // Without the last two headers, nginx and compression middleware hold events back in their buffers.
  exchange.writeHead(200, {
    'Content-Type': 'text/event-stream',
    'Cache-Control': 'no-store, no-transform',
    'X-Accel-Buffering': 'no',
  })
  return exchange.send('write', `retry: ${RETRY_MS}\n\n`)
}

/**
 * Returns a function that diffs each value against the previous one. The host's own patches cannot be used, because
 * their paths lack the `$object` wrappers of the JSON form.
 */
function createDiffer(exchange: Exchange, options: DiffOptions): (json: unknown) => unknown {
  let base = { json: undefined as unknown, bytes: 0 }
  return (json) => {
    const before = base
    base = { json, bytes: JSON.stringify(json).length }
    exchange.trackMemory(base.bytes - before.bytes)
    return diff(before.json, json, options)
  }
}
