import type { NodeInfo } from '../base/descriptor.js'
import { isErrorCode } from '../base/errors.js'
import type { NodeId, Version } from '../base/ids.js'
import { limits } from '../base/limits.js'
import { type FailedCondition, receiveFailed, sendFailed } from './conditions.js'
import type { Operation } from './operation.js'
import { type ReplyBody, type RequestBody, operations } from './operations.js'
import type { ErrorBody, Reply, ReplyError, ServerHello } from './requests.js'
import { type Route, readRoute, writeRoute } from './routes.js'
import { clusterOf, idOf, readNode, show, writeNode } from './wire/descriptors.js'
import { encode, encodeFrames } from './wire/frames.js'
import { Reader, WireError } from './wire/reader.js'
import { bytes, fixed64, varint, type Writer } from './wire/writer.js'

/** Codecs of the frames that a node sends to the SDK: the protobuf messages ServerFrame and Reply. */

const SERVER_FRAME = { hello: bytes(1), replies: bytes(2), pong: varint(3) }
const HELLO = { cluster: bytes(1), node: varint(2), nodes: bytes(3), version: fixed64(4) }
const REPLY = { id: varint(1), version: fixed64(2), error: bytes(9) }
const ERROR = { code: bytes(1), message: bytes(2), retryAfterMs: varint(3), routes: bytes(4), failed: bytes(5) }

const REPLY_BYTES_MAX = limits.messageBytesMax - 64 * 1024

const all = Object.values(operations) as unknown as readonly Operation<RequestBody, ReplyBody>[]
const byTag = new Map(all.map((each) => [each.tags.reply, each]))
const byAnswer = new Map(all.map((each) => [each.replyKind, each]))

export function encodeHello(hello: ServerHello): Buffer {
  return encode((writer) => {
    writer.open(SERVER_FRAME.hello)
    writer.utf8(HELLO.cluster, hello.cluster)
    writer.uint(HELLO.node, hello.node)
    for (const node of hello.nodes) writeNode(writer, HELLO.nodes, node)
    writer.fixed(HELLO.version, hello.version)
    writer.close()
  })
}

export function encodePong(pong: number): Buffer {
  return encode((writer) => writer.optionalUint(SERVER_FRAME.pong, pong))
}

/**
 * Encodes replies into frames. `rejectRead` is called with the encoded size of each read's result, and may return an
 * error to send in its place. A reply that is too large for any message becomes TOO_LARGE.
 */
export function encodeReplies(
  replies: readonly Reply[],
  refuseRead: (bytes: number) => ReplyError | null = () => null,
): Buffer[] {
  return encodeFrames(replies, (writer, reply) => {
    const before = writer.length
    writeReply(writer, reply)
    const size = writer.length - before
    const error = size > REPLY_BYTES_MAX ? tooLarge(size) : isRead(reply) ? refuseRead(size) : null
    if (error === null) return
    writer.rewind(before)
    writeReply(writer, { id: reply.id, version: reply.version, kind: 'error', error })
  })
}

function isRead(reply: Reply): boolean {
  return reply.kind !== 'error' && operationBehind(reply).type === 'read'
}

function operationBehind({ kind }: ReplyBody): Operation<RequestBody, ReplyBody> {
  return byAnswer.get(kind)!
}

function tooLarge(size: number): ReplyError {
  const message = `the result has ${size} bytes, a message holds at most ${REPLY_BYTES_MAX}: ask for less at once`
  return { code: 'TOO_LARGE', message, retryAfterMs: null, routes: [], failed: [] }
}

function writeReply(writer: Writer, reply: Reply): void {
  if (reply.kind === 'error') {
    openReply(writer, reply, 24)
    writeError(writer, reply.error)
  } else {
    const operation = operationBehind(reply)
    const expected = operation.bytesOfReply(reply)
    openReply(writer, reply, expected + 16)
    writer.open(operation.tags.reply, expected)
    operation.writeReply(writer, reply)
    writer.close()
  }
  writer.close()
}

function openReply(writer: Writer, { id, version }: Reply, expected: number): void {
  writer.open(SERVER_FRAME.replies, expected)
  writer.uint(REPLY.id, id)
  writer.fixed(REPLY.version, version)
}

function writeError(writer: Writer, error: ReplyError): void {
  writer.open(REPLY.error)
  writer.utf8(ERROR.code, error.code)
  writer.utf8(ERROR.message, error.message)
  if (error.retryAfterMs !== null) writer.optionalUint(ERROR.retryAfterMs, Math.max(0, Math.ceil(error.retryAfterMs)))
  for (const route of error.routes) writeRoute(writer, ERROR.routes, route)
  for (const failed of error.failed) sendFailed(writer, ERROR.failed, failed)
  writer.close()
}

export interface ServerFrame {
  readonly hello: ServerHello | null
  readonly replies: readonly Reply[]
}

/** Decodes a frame from a node. Throws WireError if it is malformed. */
export function decodeServerFrame(frame: Uint8Array): ServerFrame {
  const reader = new Reader(frame)
  let hello: ServerHello | null = null
  const replies: Reply[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === SERVER_FRAME.replies) replies.push(readReply(reader))
    else if (tag === SERVER_FRAME.hello) hello = readHello(reader)
    else reader.skip()
  }
  return { hello, replies }
}

function readHello(reader: Reader): ServerHello {
  const outer = reader.enter()
  let cluster = ''
  let node = 0
  let version = 0
  const nodes: NodeInfo[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === HELLO.cluster) cluster = reader.utf8()
    else if (tag === HELLO.node) node = reader.uint()
    else if (tag === HELLO.nodes) nodes.push(readNode(reader))
    else if (tag === HELLO.version) version = reader.fixed()
    else reader.skip()
  }
  reader.leave(outer)
  return { cluster: clusterOf(cluster), node: idOf<NodeId>(node, 'node id'), nodes, version: version as Version }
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
  if (body.kind === 'written') return { kind: 'written', id, version, results: body.results }
  if (body.kind === 'rows') return { kind: 'rows', id, version, rows: body.rows }
  return { ...body, id, version }
}

function readBody(reader: Reader, tag: number): ReplyBody | ErrorBody | null {
  const operation = byTag.get(tag)
  if (operation === undefined && tag !== REPLY.error) {
    reader.skip()
    return null
  }
  const outer = reader.enter()
  const body = operation?.readReply(reader) ?? readError(reader)
  reader.leave(outer)
  return body
}

function readError(reader: Reader): ErrorBody {
  let code = ''
  let message = ''
  let retryAfterMs: number | null = null
  const routes: Route[] = []
  const failed: FailedCondition[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ERROR.code) code = reader.utf8()
    else if (tag === ERROR.message) message = reader.utf8()
    else if (tag === ERROR.retryAfterMs) retryAfterMs = reader.uint()
    else if (tag === ERROR.routes) routes.push(readRoute(reader))
    else if (tag === ERROR.failed) failed.push(receiveFailed(reader))
    else reader.skip()
  }
  if (!isErrorCode(code)) throw new WireError(`error code ${show(code)} is not known`)
  return { kind: 'error', error: { code, message, retryAfterMs, routes, failed } }
}
