import type grpc from '@grpc/grpc-js'
import type { Principal } from '../../access/principal.js'
import { HoldfastError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Logger } from '../../base/ports.js'
import { type StoredChange, writeChange } from '../../protocol/changes.js'
import { encode } from '../../protocol/wire/frames.js'
import { Reader } from '../../protocol/wire/reader.js'
import { bytes, varint } from '../../protocol/wire/writer.js'
import { principalOf } from '../gate.js'
import { holdfastErrorOf, statusOf } from '../statuses.js'
import { checkSize, EMPTY, namespaceOf, USER_KEY_BYTES_MAX } from './common.js'
import { overloaded } from './load.js'
import type { ScanAsked } from './scan.js'

export interface ChangesAsked extends Pick<ScanAsked, 'namespace' | 'start' | 'end' | 'keysOnly'> {
  readonly from: 'now' | 'snapshot' | { readonly cursor: string }
}

export interface ChangesResult {
  /** Their keys are without the key space. */
  readonly changes: readonly StoredChange[]
  readonly cursor: string
  readonly snapshot: boolean
}

export interface ChangesHandler {
  /** Ends only by throwing, at the latest when `signal` is aborted. */
  changes(asked: ChangesAsked, signal: AbortSignal, principal: Principal): AsyncIterable<ChangesResult>
}

type Call = grpc.ServerWritableStream<Buffer, Buffer>

const STREAMS_MAX = limits.clientRequestsInFlightMax
/**
 * If a caller reads no message for this long, its read-ahead is discarded. The watch resumes from the cursor once the
 * caller catches up.
 */
const STALLED_MS = 1_000
/** A message up to this size is sent even if the limit on unsent bytes has been reached. */
const SMALL_MESSAGE_BYTES = 4 * 1024

const CALL = {
  namespace: varint(1),
  start: bytes(2),
  end: bytes(3),
  cursor: bytes(4),
  snapshot: varint(5),
  keysOnly: varint(6),
}
const RESULT = { changes: bytes(1), cursor: bytes(2), snapshot: varint(3) }

/** Serves the server-streaming call KeyValue.Watch. A caller that stops reading holds only one message in memory. */
export class ChangeStreams {
  readonly #logger: Logger
  readonly #open = new Set<AbortController>()
  #unsentBytes = 0

  constructor(logger: Logger) {
    this.#logger = logger
  }

  async serve(call: Call, handler: ChangesHandler): Promise<void> {
    const abort = new AbortController()
    for (const event of ['cancelled', 'close']) call.on(event, () => abort.abort())
    this.#open.add(abort)
    try {
      if (this.#open.size > STREAMS_MAX) throw overloaded(`${STREAMS_MAX} Watch calls are open, which is the maximum`)
      let asked = decode(call.request)
      while (!call.cancelled) {
        const results = handler.changes(asked, abort.signal, principalOf(call))
        const { cursor, sent } = await this.#sendUntilStalled(call, results, abort.signal)
        await sent
        asked = { ...asked, from: { cursor } }
      }
    } catch (error) {
      const named = abort.signal.aborted
        ? new HoldfastError('UNAVAILABLE', 'the node is stopping')
        : holdfastErrorOf(error)
      if (named.code === 'INTERNAL') this.#logger.log('error', `${call.getPath()} failed: ${named.message}`, { error })
      if (!call.cancelled) call.emit('error', statusOf(named))
    } finally {
      this.#open.delete(abort)
    }
  }

  /** Ends all calls with UNAVAILABLE. */
  stop(): void {
    for (const abort of this.#open) abort.abort()
  }

  async #sendUntilStalled(
    call: Call,
    results: AsyncIterable<ChangesResult>,
    signal: AbortSignal,
  ): Promise<{ cursor: string; sent: Promise<void> }> {
    for await (const result of results) {
      signal.throwIfAborted()
      const sent = this.#send(call, encodeResult(result), signal)
      if (!(await endsWithin(STALLED_MS, sent))) return { cursor: result.cursor, sent }
    }
    throw new HoldfastError('INTERNAL', 'the watch ended unexpectedly')
  }

  async #send(call: Call, message: Buffer, signal: AbortSignal): Promise<void> {
    const wanted = this.#unsentBytes + message.length
    if (message.length > SMALL_MESSAGE_BYTES && wanted > limits.clientBytesInFlightMax) {
      throw overloaded(`${wanted} bytes of changes wait to be read, expected at most ${limits.clientBytesInFlightMax}`)
    }
    this.#unsentBytes = wanted
    await new Promise<void>((resolve) => {
      const end = (): void => {
        signal.removeEventListener('abort', end)
        resolve()
      }
      // grpc-js calls no write callbacks for messages that were still waiting when the stream ended.
      signal.addEventListener('abort', end)
      call.write(message, end)
    })
    this.#unsentBytes -= message.length
  }
}

function endsWithin(ms: number, action: Promise<void>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms, false)
    action.finally(() => clearTimeout(timer)).then(() => resolve(true), reject)
  })
}

function decode(frame: Uint8Array): ChangesAsked {
  const reader = new Reader(frame)
  let namespace = 0
  let start = EMPTY
  let end: Uint8Array | null = null
  let from: ChangesAsked['from'] = 'now'
  let keysOnly = false
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === CALL.namespace) namespace = reader.uint()
    else if (tag === CALL.start) start = reader.copy()
    else if (tag === CALL.end) end = reader.copy()
    else if (tag === CALL.cursor) from = { cursor: reader.latin1() }
    else if (tag === CALL.snapshot) from = reader.flag() ? 'snapshot' : 'now'
    else if (tag === CALL.keysOnly) keysOnly = reader.flag()
    else reader.skip()
  }
  checkSize('start', start.length, USER_KEY_BYTES_MAX + 1)
  checkSize('end', end?.length ?? 0, USER_KEY_BYTES_MAX + 1)
  return { namespace: namespaceOf(namespace), start, end, from, keysOnly }
}

function encodeResult({ changes, cursor, snapshot }: ChangesResult): Buffer {
  return encode((writer) => {
    for (const change of changes) writeChange(writer, RESULT.changes, change)
    writer.utf8(RESULT.cursor, cursor)
    writer.flag(RESULT.snapshot, snapshot)
  })
}
