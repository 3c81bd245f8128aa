import { assert, assertNever } from '../../common/base/assert.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key, SessionId, Version } from '../../common/base/ids.js'
import type { Origin } from '../../common/protocol/origin.js'
import { type RangeBody as AskedOfRange, type Request, rangeRequest } from '../../common/protocol/requests.js'
import type { ScanBody } from '../../common/protocol/scan.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import { intersection } from '../../common/range/span.js'
import type { Call, RangeBody } from './call.js'

/** Fields of a request that are known only when it is sent. */
export interface Stamp {
  readonly id: number
  readonly deadlineMs: number
  readonly seen: Version
  readonly session: SessionId
  /** Lowest sequence that the client still waits for. */
  readonly lowest: number
  /** For writes. */
  readonly order: WriteOrder | undefined
}

/** The request for a call, according to its route. */
export function requestOf(call: Call, stamp: Stamp): Request {
  const { id, deadlineMs, seen } = stamp
  const { body, route } = call
  if (body.kind === 'routes') return { kind: 'routes', id, deadlineMs, from: body.from, limit: body.limit }
  if (body.kind === 'recover') return { kind: 'recover', id, deadlineMs, order: body.order }
  if (body.kind === 'status') return { kind: 'status', id, deadlineMs }
  assert(route !== null && body.kind !== 'hello', 'a call to a range has a route')
  const { range, generation } = route.descriptor
  return rangeRequest({ id, range, generation, deadlineMs, seen }, askedOf(call, body, route.span, stamp))
}

/** The body of the request, with the fields that are known only when it is sent. */
function askedOf(call: Call, body: RangeBody, range: Span, stamp: Stamp): AskedOfRange {
  switch (body.kind) {
    case 'write': {
      const { conditions, writes, returnCurrent } = body
      return { kind: 'write', origin: originOf(call, stamp), order: stamp.order, conditions, writes, returnCurrent }
    }
    case 'split':
      return { kind: 'split', origin: originOf(call, stamp), at: body.at }
    case 'scan':
      return { ...body, ...pageSpan(body, range) }
    case 'changes': {
      const { after, bytesMax, keysOnly } = body
      const span = pageSpan(body, range)
      // The rest of the span is requested only after this reply.
      return { kind: 'changes', ...span, after, bytesMax, keysOnly, waitMs: span.end === body.end ? body.waitMs : 0 }
    }
    case 'transfer':
      return { kind: 'transfer', to: body.to }
    case 'get':
    case 'placement':
    case 'configure':
      return body
    default:
      return assertNever(body)
  }
}

/** The part of a page's span that one range can serve. */
export function pageSpan(asked: Pick<ScanBody, 'start' | 'end'>, range: Span): { start: Key; end: Key | null } {
  const part = intersection({ start: asked.start, end: asked.end }, range)
  assert(part !== null, 'a page is asked of a range that holds a part of it', asked, range)
  return part
}

function originOf(call: Call, stamp: Stamp): Origin {
  assert(call.sequence >= stamp.lowest, 'a request that leaves is still waited for', call.sequence, stamp.lowest)
  return { session: stamp.session, sequence: call.sequence, firstSent: call.firstSent, lowest: stamp.lowest }
}
