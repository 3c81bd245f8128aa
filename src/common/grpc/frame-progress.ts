import type { Http2Stream } from 'node:http2'

/** Well below an election timeout, after which a client fails over from a silent node. */
const REPORT_EVERY_MS = 100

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
  const layer: CallLayer = call
  const stream = layer.http2Stream ?? layer.stream
  const inner = layer.call ?? layer.nextCall ?? layer.child ?? layer.underlyingCalls?.at(-1)
  // Unlike `on`, this never resumes the stream, and it sees a frame's last chunk before the frame is delivered.
  if (stream) stream.prependListener('data', listener)
  else if (inner) observeChunks(inner, listener)
}
