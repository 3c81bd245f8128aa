/**
 * A host of release 0.2.0 closes the connection on a request or a field that it does not know, which fails all other
 * requests in flight too. It would also take a reference to a large value for the value itself.
 */
import { assertNever } from '../../../common/base/assert.js'
import type { Call } from '../../model/entity/machine.js'
import type { HostRow } from '../../model/entity/rows.js'
import { decodeArguments } from '../../model/entity/values.js'
import { isLargeValue } from '../../model/workflow/large-values.js'
import { DONE, failure, type HostReply, type HostRequest, unavailable } from '../base/messages.js'

export function isOlderHost({ hashesKeys }: Pick<HostRow, 'hashesKeys'>): boolean {
  return hashesKeys !== true
}

/** Returns the form of a request that such a host understands, or else the reply to give in its place. */
export function adaptToOlderHost(request: HostRequest): { request: HostRequest } | { reply: HostReply } {
  switch (request.op) {
    case 'query':
    case 'state':
    case 'report':
    case 'resume':
    case 'delete':
    case 'resend':
    case 'discard':
      return { request }
    case 'calls':
      return request.calls.some(hasLargeInput) ? { reply: unavailable(tooOldFor('large inputs')) } : { request }
    case 'poll': {
      const { lastFeed: _, acceptsSplices: __, ...known } = request
      return { request: known }
    }
    case 'result': {
      const { offset: _, ...known } = request
      return { request: known }
    }
    case 'leases':
      return { reply: DONE }
    case 'live':
      return { reply: unavailable(tooOldFor('live views')) }
    case 'output':
      return { reply: unavailable(tooOldFor('output streams')) }
    case 'rebuild':
      return { reply: failure({ code: 'FAILED_PRECONDITION', message: tooOldFor('rebuilds') }) }
    case 'discardMessages':
      return { reply: failure({ code: 'FAILED_PRECONDITION', message: tooOldFor('discarding messages') }) }
    default:
      return assertNever(request)
  }
}

function hasLargeInput({ name, args }: Call): boolean {
  return (name === 'start' || name === 'startChild') && isLargeValue(decodeArguments(args)[0])
}

function tooOldFor(feature: string): string {
  return `the host runs Holdfast 0.2, which is too old for ${feature}; upgrade all hosts of the app`
}
