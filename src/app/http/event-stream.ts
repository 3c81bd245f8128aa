import { objectToJson, valueToJson } from '../../client/data/value-json.js'
import { invalidArgument } from '../../common/base/arguments.js'
import { type DiffOptions, diff, sizeOf } from '../model/entity/patch/diff.js'
import { every } from '../runtime/base/timing.js'
import type { Access, Action } from './access.js'
import type { ErrorResponse } from './errors.js'
import type { Exchange } from './exchange.js'

/** How long an EventSource waits before it connects again. */
const RETRY_MS = 500

/** The id of the last event. An EventSource reconnects whenever a response ends, until it gets the status 204. */
export const END_ID = 'end'

const jsonForms = new WeakMap<object, unknown>()

/** What the events of a view's stream carry. `patches` are plain RFC 6902, and `splices` may also use `splice`. */
const STREAM_MODES = ['values', 'patches', 'splices'] as const
export type StreamMode = (typeof STREAM_MODES)[number]

interface EventStream {
  /** Each text has any number of formatted events. The iteration must end when the exchange is interrupted. */
  readonly texts: AsyncIterable<string>
  readonly access: Access
  readonly action: Action
}

export interface ViewStream extends Omit<EventStream, 'texts'> {
  readonly updates: AsyncIterable<{ revision: number; value: unknown }>
  readonly mode: StreamMode
}

/** Streams view updates as server-sent events. A slow client skips values. */
export function sendStream(exchange: Exchange, stream: ViewStream): Promise<void> {
  const format = createValueFormatter(exchange, stream.mode)
  async function* texts() {
    for await (const { revision, value } of stream.updates) yield format(revision, value)
  }
  return sendEvents(exchange, { ...stream, texts: texts() })
}

export function streamModeOf(query: URLSearchParams): StreamMode {
  const mode = STREAM_MODES.find((it) => it === (query.get('mode') ?? 'values'))
  if (mode === undefined) throw invalidArgument('mode', query.get('mode'), 'values, patches or splices')
  return mode
}

/** Returns a function that formats each value of one stream as an event. */
export function createValueFormatter(exchange: Exchange, mode: StreamMode): (id: number, value: unknown) => string {
  const dataOf =
    mode === 'values' ? createSerializer(exchange) : createDiffer(exchange, { isStandard: mode === 'patches' })
  return (id, value) => `id: ${id}\ndata: ${dataOf(jsonFormOf(value))}\n\n`
}

/** Sends server-sent events. The next text is pulled only after the previous one is written, so no buffer grows. */
export async function sendEvents(exchange: Exchange, stream: EventStream): Promise<void> {
  const { clock, limits, streamMsMax } = exchange.shared
  let denial: unknown
  exchange.ticket.admitConnection()
  const endStream = stream.access.admitStream(stream.action, (error) => {
    denial ??= error
    exchange.interrupt()
  })
  const timerCancels = [
    every(clock, limits.keepAliveMs, () => void exchange.send('write', ':\n\n')),
    clock.setTimer(streamMsMax, () => exchange.interrupt()),
  ]
  try {
    await begin(exchange)
    for await (const text of stream.texts) {
      await stream.access.expectValid()
      if (exchange.signal.aborted) break
      exchange.admit()
      if (text !== '') await exchange.send('write', text)
    }
  } finally {
    endStream()
    for (const cancel of timerCancels) cancel()
  }
  if (denial !== undefined) throw denial
  await exchange.send('end', '')
}

/**
 * Ends a stream with a `failure` event. For a view, an empty id makes the browser reconnect at the current value, since
 * resuming from the same revision might fail forever. Output must resume where it was, or chunks would appear twice.
 */
export async function failStream(exchange: Exchange, { body }: ErrorResponse): Promise<void> {
  if (exchange.status === null) await begin(exchange)
  const id = exchange.stream === 'view' ? 'id:\n' : ''
  await exchange.send('end', `event: failure\n${id}data: ${JSON.stringify(body)}\n\n`)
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

/** Watched values are frozen, and share their unchanged parts. Their JSON forms do too, so that a diff skips those. */
function jsonFormOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return valueToJson(value)
  if (!jsonForms.has(value)) jsonForms.set(value, objectToJson(value, jsonFormOf))
  return jsonForms.get(value)
}

/** A stream of whole values keeps its last one too, because the host sends only edits. */
function createSerializer(exchange: Exchange): (json: unknown) => string {
  let heldBytes = 0
  return (json) => {
    const text = JSON.stringify(json)
    exchange.trackMemory(text.length - heldBytes)
    heldBytes = text.length
    return text
  }
}

/** Returns a function that diffs each JSON form against the previous one. Its paths include wrappers such as `$object`. */
function createDiffer(exchange: Exchange, options: DiffOptions): (json: unknown) => string {
  let base: unknown
  let bytes = { measured: 0, added: 0 }
  return (json) => {
    const patch = diff(base, json, options)
    base = json
    bytes.added += sizeOf(patch, Number.POSITIVE_INFINITY)
    // Measure the value only when it may have doubled, so that the time follows the size of the patches.
    if (bytes.added >= bytes.measured) {
      const measured = sizeOf(json, Number.POSITIVE_INFINITY)
      exchange.trackMemory(measured - bytes.measured)
      bytes = { measured, added: 0 }
    }
    return JSON.stringify(patch)
  }
}
