/**
 * The socket's protocol, which the server imports too. It is described in proto/socket.md.
 *
 * Each direction is a stream of JSON messages, one per line, which is cut into text frames. A frame starts with a number
 * and a space. From the client, that is the count of frames received. From the server, it is the cluster's time if the
 * client must acknowledge the frame, and otherwise 0.
 */

/**
 * The WebSocket subprotocol. A server refuses any other, and says so in its first message. It stays as it is, because open
 * web pages outlive upgrades: the protocol only grows, and a page sends something new only if the server's `hello` has
 * offered it.
 */
export const PROTOCOL = 'holdfast.v2'
/** Starts the subprotocol that carries a token in base64url, because a web page cannot set the headers of a handshake. */
export const TOKEN_PREFIX = 'holdfast.token.'
/** In UTF-16 code units, so that a frame stays below 64 KiB in UTF-8. */
const FRAME_LENGTH_MAX = 16_384
export const MESSAGE_LENGTH_MAX = 2 * 1024 * 1024
/** No input of 1 KiB takes this many characters as JSON. */
export const INPUT_LENGTH_MAX = 32 * 1024

export const CLOSE_CODES = {
  normal: 1000,
  protocolError: 1002,
  /** Either end gives up this socket, and the client is expected to open another. */
  reconnect: 4000,
} as const

/** Which fields a request has depends on `op`. Values are in the JSON notation of `valueToJson`. */
export interface RequestFields {
  readonly op: string
  /** The entity type or workflow. */
  readonly type: string
  readonly id?: string | undefined
  /** The command, view, signal, update or published value. */
  readonly name?: string
  /** The question that a signal answers. */
  readonly question?: string | undefined
  /** The arguments of a command or view, the input of a run or a live state, or the data of a signal or update. */
  readonly body?: unknown
  /** The position after which output starts. */
  readonly position?: string | undefined
  readonly child?: string | undefined
  /** The browser still shows a value from an earlier attempt of this watch. */
  readonly hasValue?: boolean
  /** The page of a list to query. */
  readonly cursor?: string
  readonly extent?: ListExtent | undefined
}

/** Says how much of a list a watch shows. The server answers each extent with rows that it has read afterwards. */
export interface ListExtent {
  /** The cursor of the last page to show, or `'end'` for all pages. Without it, the watch shows the first page. */
  readonly through?: string | undefined
  /** Numbers the extents of one watch. */
  readonly sequence: number
}

export interface RequestMessage extends RequestFields {
  /** Identifies the request on its socket. */
  readonly n: number
  /** The idempotency key of a change, as `text@time`. */
  readonly key?: string | undefined
  /** The number of the unanswered change to the same entity or run that precedes this one. */
  readonly after?: number | undefined
}

/** `set` replaces the body of an open request for an input, or the extent of a watched list. */
export type ClientMessage =
  | RequestMessage
  | { readonly op: 'end'; readonly n: number }
  | { readonly op: 'set'; readonly n: number; readonly body: unknown }

export interface WireError {
  readonly code: string
  readonly message: string
  readonly mayHaveBeenApplied?: boolean
  readonly details?: unknown
  /** The app's own code has rejected the request. */
  readonly isRejection?: boolean
  /** The run has ended without a result, or is stuck. */
  readonly isRunOutcome?: boolean
  /** The entity has stored this error under the command's key, so it holds for all attempts. */
  readonly isOutcome?: boolean
  readonly isRetryable?: boolean
  /** The whole app is overloaded, so a retry adds to the problem. */
  readonly isShed?: boolean
}

/** One of the many messages that answer a watch, or a request for output. */
export interface Update {
  readonly body: unknown
  /** The value does not continue from the one before. */
  readonly isReset?: boolean | undefined
  /** For a list, the extent that the value answers. */
  readonly sequence?: number | undefined
  /** The view has rejected or failed, and has no value until a later update. */
  readonly error?: WireError | undefined
}

export type Response =
  | { readonly op: 'reply'; readonly n: number; readonly body: unknown }
  | ({ readonly op: 'update'; readonly n: number } & Update)
  | { readonly op: 'error'; readonly n: number; readonly error: WireError }

export type ServerMessage =
  | Response
  | { readonly op: 'hello'; readonly caller: string | null }
  | { readonly op: 'refused'; readonly error: WireError }
  | { readonly op: 'move' }

/** Cuts a part of the stream into frames. Empty text gives one frame, which is a heartbeat or an acknowledgement. */
export function toFrames(header: number, text: string): string[] {
  const frames: string[] = []
  let start = 0
  do {
    let end = start + FRAME_LENGTH_MAX
    // A WebSocket would replace each half of a surrogate pair with U+FFFD.
    if (text.codePointAt(end - 1)! > 0xffff) end--
    frames.push(`${header} ${text.slice(start, end)}`)
    start = end
  } while (start < text.length)
  return frames
}

/** Joins frames into messages. */
export class FrameReader {
  /** The start of a message whose end has not arrived. */
  partial = ''

  /** Returns the frame's number and the messages that it completes, or null if it is malformed. */
  read(frame: string): { header: number; lines: string[] } | null {
    const prefix = /^\d{1,15} /.exec(frame)?.[0]
    if (prefix === undefined) return null
    const lines = frame.slice(prefix.length).split('\n')
    lines[0] = this.partial + lines[0]
    this.partial = lines.pop()!
    return { header: Number(prefix), lines }
  }
}
