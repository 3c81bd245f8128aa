import type { Http2Stream } from 'node:http2'

/** Well below an election timeout, after which a client fails over from a silent node. */
const REPORT_EVERY_MS = 100
/** The kernel accepts a slow write in large steps, so each step counts as progress for this many polls (4 s). */
const WRITE_STEP_POLLS_MAX = 16

/** The number of the unsolicited pong with which a node reports that a frame is still arriving. Pings start at 1. */
export const PROGRESS_PONG = 0

/** Reports periodically while the bytes of one frame keep arriving. Frames that arrive quickly cause no report. */
export class FrameProgress {
  readonly #report: () => void
  /** Null between frames. */
  #reportAtMs: number | null = null

  constructor(report: () => void) {
    this.#report = report
  }

  onChunk(nowMs: number): void {
    this.#reportAtMs ??= nowMs + REPORT_EVERY_MS
    if (nowMs < this.#reportAtMs) return
    this.#reportAtMs = nowMs + REPORT_EVERY_MS
    this.#report()
  }

  onFrame(): void {
    this.#reportAtMs = null
  }
}

interface WriteQueue {
  /** The total size of the writes that have started. */
  readonly bytesWritten: number
  /** How much of that the kernel has not accepted yet. */
  readonly writeQueueSize: number
}

/**
 * Detects a write that is slowly leaving its socket. Node's HTTP/2 reads nothing until a write is complete, so the
 * sender hears no pong or progress report meanwhile. But a full socket accepts more only if the peer acknowledges data.
 */
export class WriteProgress {
  #previous: WriteQueue | null = null
  #pollsLeft = 0
  #slowPollsLeft = 0

  /**
   * Call this when the peer reports that a frame is arriving slowly. A write that is smaller than the kernel's steps shows
   * no progress of its own, so one that is blocked soon after such a report is taken for slow too.
   */
  onSlowArrival(): void {
    this.#slowPollsLeft = WRITE_STEP_POLLS_MAX
  }

  /** Call this once per keepalive interval. Returns whether a slow write is making progress. */
  poll(queue: WriteQueue | null): boolean {
    const previous = this.#previous
    this.#previous = queue
    const isBlocked = queue !== null && queue.writeQueueSize > 0
    if (!isBlocked) this.#pollsLeft = 0
    else if (queue.bytesWritten === previous?.bytesWritten && queue.writeQueueSize < previous.writeQueueSize)
      this.#pollsLeft = WRITE_STEP_POLLS_MAX
    this.#pollsLeft--
    this.#slowPollsLeft--
    return this.#pollsLeft >= 0 || (isBlocked && this.#slowPollsLeft >= 0)
  }
}

/** The private properties through which the layers of a grpc-js call lead to its HTTP/2 stream. */
interface CallLayer {
  readonly stream?: Http2Stream
  readonly http2Stream?: Http2Stream
  readonly call?: CallLayer
  readonly nextCall?: CallLayer
  readonly child?: CallLayer
  readonly underlyingCalls?: readonly CallLayer[]
}

/**
 * Calls `listener` whenever bytes arrive on an established call; grpc-js itself reports only whole messages. Does
 * nothing if another version of grpc-js hides the stream.
 */
export function observeChunks(call: object, listener: () => void): void {
  // Unlike `on`, this never resumes the stream, and it sees a frame's last chunk before the frame is delivered.
  streamOf(call)?.prependListener('data', listener)
}

/** The private handle of a Node socket. That of a TLS socket has the TCP handle as its parent. */
interface SocketHandle extends Partial<WriteQueue> {
  readonly _parent?: SocketHandle
}

/**
 * Reads the write queue of a call's TCP socket. Returns null if there is no socket, or if the runtime lacks these
 * private properties, as Deno does. The keepalive then relies on what the connection receives.
 */
export function writeQueueOf(call: object): WriteQueue | null {
  const session = streamOf(call)?.session
  if (session === undefined || session.destroyed) return null
  const handle = (session.socket as { _handle?: SocketHandle | null } | undefined)?._handle
  const { bytesWritten, writeQueueSize } = handle?._parent ?? handle ?? {}
  if (typeof bytesWritten !== 'number' || typeof writeQueueSize !== 'number') return null
  return { bytesWritten, writeQueueSize }
}

/** Finds a call's HTTP/2 stream. There is none before a client has connected. */
export function streamOf(call: object): Http2Stream | undefined {
  const layer: CallLayer = call
  const inner = layer.call ?? layer.nextCall ?? layer.child ?? layer.underlyingCalls?.at(-1)
  return layer.http2Stream ?? layer.stream ?? (inner ? streamOf(inner) : undefined)
}
