import type { Key } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import { requestKeys } from '../../../common/protocol/operations.js'
import type { RangeRequest } from '../../../common/protocol/requests.js'
import type { Replica } from './replica.js'

/**
 * Whether the request was routed with the replica's current descriptor: the generation matches and all keys are inside
 * the span. A scan or watch must also end inside the span, because the SDK splits those at range boundaries. A
 * retired range matches nothing, because empty entries still raise its clock while another range writes its keys.
 */
export function matchesDescriptor(replica: Replica, request: RangeRequest): boolean {
  const keys = requestKeys(request)
  if (keys.length === 0) return true
  const { generation, span } = replica.descriptor
  if (replica.isRetired) return false
  if (request.generation !== generation) return false
  if ((request.kind === 'scan' || request.kind === 'changes') && !endsWithin(request.end, span.end)) return false
  return keys.every((key) => contains(span, key))
}

function endsWithin(end: Key | null, limit: Key | null): boolean {
  return limit === null || (end !== null && end <= limit)
}
