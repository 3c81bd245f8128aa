import type { SessionId, Version } from '../base/ids.js'
import { invalid } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Reader } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/**
 * The deduplication id of a write: the client session that it comes from, and its number in that session (Raft thesis
 * 6.3). A range remembers the outcome of each write under this id, and answers a retry with that outcome instead of
 * applying it again. A write without an origin is not deduplicated.
 */
export interface RequestOrigin {
  readonly session: SessionId
  /** The number of the write within its session, starting at 1. */
  readonly sequence: number
  /**
   * The highest version (MVCC timestamp) that the client had seen when it first sent this request.
   *
   * Ranges discard old outcomes, so a missing outcome does not prove that a request is new. But any execution of the
   * request has a version above `firstSent`. If the range still has all outcomes above that version, and none is for
   * this request, then the request was never executed.
   */
  readonly firstSent: Version
  /** The lowest sequence number that the client still waits for. The range may discard the outcomes below it. */
  readonly lowestPending: number
}

const ORIGIN = proto.OriginTags

export function writeOrigin(writer: Writer, tag: number, origin: RequestOrigin | null): void {
  if (origin === null) return
  writer.open(tag)
  writer.latin1(ORIGIN.session, origin.session)
  writer.uint(ORIGIN.sequence, origin.sequence)
  writer.fixed(ORIGIN.firstSent, origin.firstSent)
  writer.uint(ORIGIN.lowestPending, origin.lowestPending)
  writer.close()
}

/** Consecutive requests usually belong to the same session, so the decoder reuses the previous id string. */
let lastSession = ''

export function readOrigin(reader: Reader): RequestOrigin {
  const outer = reader.enter()
  let session = ''
  let sequence = 0
  let firstSent = 0
  let lowestPending = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ORIGIN.session) session = reader.latin1Like(lastSession)
    else if (tag === ORIGIN.sequence) sequence = reader.uint()
    else if (tag === ORIGIN.firstSent) firstSent = reader.fixed()
    else if (tag === ORIGIN.lowestPending) lowestPending = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  lastSession = session
  return { session: session as SessionId, sequence, firstSent: firstSent as Version, lowestPending }
}

const SESSION = /^[\w-]{22}$/

export function checkOrigin(origin: RequestOrigin | null): void {
  if (origin === null) return
  if (!SESSION.test(origin.session)) {
    invalid(`session is ${JSON.stringify(origin.session.slice(0, 40))}, expected 22 characters of base64url`)
  }
  if (origin.sequence < 1) invalid(`sequence is ${origin.sequence}, expected 1 or more`)
  if (origin.lowestPending > origin.sequence) {
    invalid(`lowestPending is ${origin.lowestPending}, expected at most the request's own sequence ${origin.sequence}`)
  }
}
