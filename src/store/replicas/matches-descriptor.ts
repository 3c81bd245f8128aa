import type { Key } from '../../common/base/ids.js'
import { requestKeys } from '../../common/protocol/operations.js'
import type { RangeRequest } from '../../common/protocol/requests.js'
import { contains } from '../../common/range/span.js'
import type { Replica } from './replica.js'

/**
 * Whether the replica's range is the one that the client meant. A scan stays within one range: the SDK splits it at
 * range borders.
 */
export function matchesDescriptor(replica: Replica, request: RangeRequest): boolean {
  const keys = requestKeys(request)
  if (keys.length === 0) return true
  const { generation, span } = replica.descriptor
  if (request.generation !== generation) return false
  if ((request.kind === 'scan' || request.kind === 'changes') && !endsWithin(request.end, span.end)) return false
  return keys.every((key) => contains(span, key))
}

function endsWithin(end: Key | null, limit: Key | null): boolean {
  return limit === null || (end !== null && end <= limit)
}
