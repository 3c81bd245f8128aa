import { HoldfastError } from '../base/errors.js'
import type { Generation, RangeId, Version } from '../base/ids.js'
import { limits } from '../base/limits.js'
import { invalid, keyToHex } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import { operationOf, operations, type ReplyBody, type RequestBody } from './operations.js'
import { type RangeRequestHeader, type Request, rangeRequest } from './requests.js'
import { encode, encodeFrames } from './wire/frames.js'
import { Reader, WireError } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/** Codecs of the frames that the SDK sends to a node: the protobuf messages ClientFrame and Request. */

const FRAME = proto.ClientFrameTags
const REQUEST = proto.RequestTags

/**
 * Limits the requests per frame. Otherwise a frame full of tiny malformed requests would cause a huge number of error
 * replies. The SDK never reaches the limit: only its watch polls can be this numerous, and at more than 32 bytes each,
 * they fill a frame first.
 */
const REQUESTS_MAX = limits.frameBytesMax / 32

const byTag = new Map(
  Object.values(operations).map((each) => [each.tags.request, each as unknown as Operation<RequestBody, ReplyBody>]),
)

/** Encodes requests into as few frames as the frame size limit allows. */
export function encodeRequests(requests: readonly Request[]): Buffer[] {
  return encodeFrames(requests, writeRequest)
}

export function encodePing(ping: number): Buffer {
  return encode((writer) => writer.optionalUint(FRAME.ping, ping))
}

/**
 * Encodes the ids of cancelled reads. A client has at most limits.clientRequestsInFlightMax, which fit into one frame.
 */
export function encodeCancelled(ids: readonly number[]): Buffer {
  return encode((writer) => {
    for (const id of ids) writer.optionalUint(FRAME.cancelled, id)
  })
}

function writeRequest(writer: Writer, request: Request): void {
  const operation = operationOf(request)
  const payloadBytes = operation.bytesOf(request)
  // 90 here and 60 below estimate the bytes besides keys and values. They only size the length prefixes.
  writer.open(FRAME.requests, payloadBytes + 90)
  writer.uint(REQUEST.id, request.id)
  writer.uint(REQUEST.timeoutMs, Math.max(0, Math.ceil(request.timeoutMs)))
  if ('range' in request) {
    writer.uint(REQUEST.range, request.range)
    writer.uint(REQUEST.generation, request.generation)
    writer.fixed(REQUEST.seen, request.seen)
  }
  writer.open(operation.tags.request, payloadBytes + 60)
  operation.writeRequest(writer, request)
  writer.close()
  writer.close()
}

/** A request of which only the id could be decoded. That is enough to reply with an error. */
export interface MalformedRequest {
  readonly id: number
  readonly reason: string
}

export interface ClientFrame {
  readonly requests: readonly Request[]
  readonly malformed: readonly MalformedRequest[]
  /** Encoded size of each item of `requests`. */
  readonly sizes: readonly number[]
  readonly ping: number | null
  /** Ids of reads whose results the client no longer needs. */
  readonly cancelled: readonly number[]
}

/**
 * Decodes a frame from a client. A malformed request does not affect the others in its frame.
 *
 * @throws WireError if the frame itself, or the id of a request, cannot be decoded.
 */
export function decodeClientFrame(frame: Uint8Array): ClientFrame {
  const reader = new Reader(frame)
  const requests: Request[] = []
  const malformed: MalformedRequest[] = []
  const sizes: number[] = []
  const cancelled: number[] = []
  let ping: number | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === FRAME.requests) {
      if (requests.length + malformed.length === REQUESTS_MAX)
        throw new WireError(`it has more than ${REQUESTS_MAX} requests`)
      const outer = reader.enter()
      const size = reader.remaining
      const read = readRequest(reader)
      reader.leave(outer)
      if ('reason' in read) malformed.push(read)
      else {
        requests.push(read)
        sizes.push(size)
      }
    } else if (tag === FRAME.ping) ping = reader.uint()
    else if (tag === FRAME.cancelled) cancelled.push(reader.uint())
    else reader.skip()
  }
  return { requests, malformed, sizes, ping, cancelled }
}

function readRequest(reader: Reader): Request | MalformedRequest {
  const mark = reader.mark()
  const header = { id: 0, range: 0 as RangeId, generation: 0 as Generation, timeoutMs: 0, seen: 0 as Version }
  try {
    const body = readBody(reader, header)
    if (body === null) return { id: header.id, reason: 'its kind is missing or not known' }
    if (body.kind !== 'routes' && body.kind !== 'status' && body.kind !== 'recover' && body.kind !== 'compact')
      return rangeRequest(header, body)
    return { ...body, id: header.id, timeoutMs: header.timeoutMs }
  } catch (error) {
    if (!(error instanceof WireError) || header.id === 0) throw error
    reader.unwind(mark)
    return { id: header.id, reason: error.message }
  }
}

type Mutable<Fields> = { -readonly [Field in keyof Fields]: Fields[Field] }

function readBody(reader: Reader, header: Mutable<RangeRequestHeader>): RequestBody | null {
  let body: RequestBody | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === REQUEST.id) header.id = reader.uint()
    else if (tag === REQUEST.range) header.range = reader.uint() as RangeId
    else if (tag === REQUEST.generation) header.generation = reader.uint() as Generation
    else if (tag === REQUEST.timeoutMs) header.timeoutMs = reader.uint()
    else if (tag === REQUEST.seen) header.seen = reader.fixed() as Version
    else {
      const operation = byTag.get(tag)
      if (operation === undefined) reader.skip()
      else {
        const outer = reader.enter()
        body = operation.readRequest(reader)
        reader.leave(outer)
      }
    }
  }
  return body
}

/**
 * Checks the sizes and shape of a client's request. Returns null if it is valid, and otherwise the error to reply with.
 */
export function validateRequest(request: Request): HoldfastError | null {
  try {
    if (request.timeoutMs > limits.timeoutMsMax) {
      invalid(`timeout is ${request.timeoutMs} ms, expected at most ${limits.timeoutMsMax}`)
    }
    if ('range' in request && request.range < 1) invalid(`range is ${request.range}, expected 1 or more`)
    operationOf(request).check(request, { limits, formatKey: keyToHex })
    return null
  } catch (error) {
    if (error instanceof HoldfastError) return error
    throw error
  }
}
