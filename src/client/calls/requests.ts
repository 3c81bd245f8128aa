import { assert, assertNever } from '../../common/base/assert.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key, SessionId, Version } from '../../common/base/ids.js'
import { intersection } from '../../common/base/span.js'
import type { RequestOrigin } from '../../common/protocol/origin.js'
import { type Request, rangeRequest, type RangeBody as WireRangeBody } from '../../common/protocol/requests.js'
import type { ScanBody } from '../../common/protocol/scan.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import type { Call, RangeBody } from './call.js'

/** Fields of a request that are known only when it is sent. */
export interface SendContext {
  readonly id: number
  readonly timeoutMs: number
  /** The highest version (MVCC timestamp) in any reply that the client has received. */
  readonly seen: Version
  readonly session: SessionId
  /** The lowest sequence number of a write that the client still waits for. Ranges may forget the outcomes below it. */
  readonly lowest: number
  /** For a write, the earlier writes that it must not be reordered with. */
  readonly order: WriteOrder | undefined
}

/** Builds the wire request for the next attempt of a call, addressed to the range in the call's current route. */
export function requestOf(call: Call, context: SendContext): Request {
  const { id, timeoutMs, seen } = context
  const { body, route } = call
  if (body.kind === 'routes') return { kind: 'routes', id, timeoutMs, from: body.from, limit: body.limit }
  if (body.kind === 'recover') return { kind: 'recover', id, timeoutMs, command: body.command }
  if (body.kind === 'compact') return { kind: 'compact', id, timeoutMs, start: body.start }
  if (body.kind === 'status') return { kind: 'status', id, timeoutMs }
  assert(route !== null && body.kind !== 'hello', 'a call to a range has a route')
  const { range, generation } = route.descriptor
  return rangeRequest({ id, range, generation, timeoutMs, seen }, requestBodyOf(call, body, route.span, context))
}

/** The body of the request, with the fields that are known only when it is sent. */
function requestBodyOf(call: Call, body: RangeBody, range: Span, context: SendContext): WireRangeBody {
  switch (body.kind) {
    case 'write': {
      const { conditions, writes, returnCurrent, transaction } = body
      return {
        kind: 'write',
        origin: originOf(call, context),
        order: context.order,
        conditions,
        writes,
        returnCurrent,
        transaction,
      }
    }
    case 'split':
      return { kind: 'split', origin: originOf(call, context), at: body.at }
    case 'scan':
      return { ...body, ...pageSpan(body, range) }
    case 'changes': {
      const { after, history, bytesMax, keysOnly } = body
      const span = pageSpan(body, range)
      // A watch normally long-polls. If this range covers only part of the span, ask for an immediate reply instead,
      // because the client starts polling the rest of the span only after that reply.
      return {
        kind: 'changes',
        ...span,
        after,
        history,
        bytesMax,
        keysOnly,
        waitMs: span.end === body.end ? body.waitMs : 0,
      }
    }
    case 'discard':
      return { kind: 'discard' }
    case 'transfer':
      return { kind: 'transfer', to: body.to }
    case 'get':
    case 'push':
    case 'release':
    case 'placement':
    case 'configure':
      return body
    default:
      return assertNever(body)
  }
}

/** The part of a page's span that one range can serve. */
export function pageSpan(request: Pick<ScanBody, 'start' | 'end'>, range: Span): { start: Key; end: Key | null } {
  const part = intersection({ start: request.start, end: request.end }, range)
  assert(part !== null, 'the range must overlap the requested page', request, range)
  return part
}

/** Builds the id by which a range recognizes retries of this call. */
function originOf(call: Call, context: SendContext): RequestOrigin {
  assert(
    call.sequence >= context.lowest,
    'a request must not be sent after its sequence has settled',
    call.sequence,
    context.lowest,
  )
  return { session: context.session, sequence: call.sequence, firstSent: call.firstSent, lowestPending: context.lowest }
}
