import { type ErrorCode, isErrorCode } from '../base/errors.js'
import type { Version } from '../base/ids.js'
import { limits } from '../base/limits.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import { operationOfReply, operations, type ReplyBody, type RequestBody, resultBytes } from './operations.js'
import type { ErrorBody, Reply, ReplyError, ServerHello } from './requests.js'
import { encode, encodeFrames } from './wire/frames.js'
import { Reader, WireError } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/** Codecs of the frames that a node sends to the SDK: the protobuf messages ServerFrame and Reply. */

const SERVER_FRAME = proto.ServerFrameTags
const REPLY = proto.ReplyTags

const REPLY_BYTES_MAX = limits.messageBytesMax - 64 * 1024

/**
 * For each code that this release has added, the one that the clients of the previous release see. They take an
 * unknown code for a malformed frame, and drop the stream with all its calls.
 */
const FALLBACK_CODES: Partial<Record<ErrorCode, ErrorCode>> = {}

const all = Object.values(operations) as unknown as readonly Operation<RequestBody, ReplyBody>[]
const byTag = new Map(all.map((each) => [each.tags.reply, each]))

export function encodeHello(hello: ServerHello): Buffer {
  return encode((writer) => writer.message(SERVER_FRAME.hello, proto.ServerHello, hello))
}

export function encodePong(pong: number): Buffer {
  return encode((writer) => writer.optionalUint(SERVER_FRAME.pong, pong))
}

/**
 * Encodes replies into frames. `rejectRead` is called with the approximate size of each read's result, and may return an
 * error to send in its place. A reply that is too large for any message becomes TOO_LARGE.
 */
export function encodeReplies(
  replies: readonly Reply[],
  rejectRead: (bytes: number) => ReplyError | null = () => null,
): Buffer[] {
  // Decide before encoding, because `encodeFrames` writes a reply twice if it has to move to the next frame.
  const decided = replies.map((reply): Reply => {
    const bytes = resultBytes(reply)
    const error = bytes > 0 ? rejectRead(bytes) : null
    return error === null ? reply : { id: reply.id, version: reply.version, kind: 'error', error }
  })
  return encodeFrames(decided, (writer, reply) => {
    const before = writer.length
    writeReply(writer, reply)
    if (writer.length - before <= REPLY_BYTES_MAX) return
    const error = tooLarge(writer.length - before)
    writer.rewind(before)
    writeReply(writer, { id: reply.id, version: reply.version, kind: 'error', error })
  })
}

function tooLarge(size: number): ReplyError {
  const message = `the result has ${size} bytes, a message holds at most ${REPLY_BYTES_MAX}: ask for less per request`
  return { code: 'TOO_LARGE', message, retryAfterMs: null, routes: [], failed: [] }
}

function writeReply(writer: Writer, reply: Reply): void {
  if (reply.kind === 'error') {
    openReply(writer, reply, 24)
    writeError(writer, reply.error)
  } else {
    const operation = operationOfReply(reply)
    const expected = operation.bytesOfReply(reply)
    openReply(writer, reply, expected + 16)
    writer.open(operation.tags.reply, expected)
    operation.writeReply(writer, reply)
    writer.close()
  }
  writer.close()
}

/** Begins a Reply message. `expected` is a rough estimate of its size, used only to reserve the length prefix. */
function openReply(writer: Writer, { id, version }: Reply, expected: number): void {
  writer.open(SERVER_FRAME.replies, expected)
  writer.uint(REPLY.id, id)
  writer.fixed(REPLY.version, version)
}

function writeError(writer: Writer, error: ReplyError): void {
  const retryAfterMs = error.retryAfterMs === null ? null : Math.max(0, Math.ceil(error.retryAfterMs))
  const fallback = FALLBACK_CODES[error.code]
  const newerCode = fallback === undefined ? null : error.code
  writer.message(REPLY.error, proto.Reply_Error, { ...error, code: fallback ?? error.code, newerCode, retryAfterMs })
}

function readError(reader: Reader): ReplyError {
  const { newerCode, ...error } = proto.Reply_Error.read(reader)
  return isErrorCode(newerCode) ? { ...error, code: newerCode } : error
}

export interface ServerFrame {
  readonly hello: ServerHello | null
  readonly pong: number | null
  readonly replies: readonly Reply[]
}

/** Decodes a frame from a node. Throws WireError if it is malformed. */
export function decodeServerFrame(frame: Uint8Array): ServerFrame {
  const reader = new Reader(frame)
  let hello: ServerHello | null = null
  let pong: number | null = null
  const replies: Reply[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === SERVER_FRAME.replies) replies.push(readReply(reader))
    else if (tag === SERVER_FRAME.hello) hello = reader.message(proto.ServerHello)
    else if (tag === SERVER_FRAME.pong) pong = reader.uint()
    else reader.skip()
  }
  return { hello, pong, replies }
}

function readReply(reader: Reader): Reply {
  const outer = reader.enter()
  let id = 0
  let version = 0 as Version
  let body: ReplyBody | ErrorBody | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === REPLY.id) id = reader.uint()
    else if (tag === REPLY.version) version = reader.fixed() as Version
    else body = readBody(reader, tag) ?? body
  }
  reader.leave(outer)
  if (body === null) throw new WireError(`the kind of reply ${id} is missing or not known`)
  // The hot kinds are spelled out: an object literal is several times cheaper than a spread.
  if (body.kind === 'written' && body.before === undefined)
    return { kind: 'written', id, version, results: body.results }
  if (body.kind === 'rows') return { kind: 'rows', id, version, rows: body.rows, versions: body.versions }
  return { ...body, id, version }
}

function readBody(reader: Reader, tag: number): ReplyBody | ErrorBody | null {
  const operation = byTag.get(tag)
  if (operation === undefined && tag !== REPLY.error) {
    reader.skip()
    return null
  }
  const outer = reader.enter()
  const body = operation?.readReply(reader) ?? { kind: 'error' as const, error: readError(reader) }
  reader.leave(outer)
  return body
}
