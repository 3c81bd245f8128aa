import { contains } from '../../../../common/base/span.js'
import type { GetRequest, ScanRequest } from '../../../../common/protocol/requests.js'
import type { Replica } from '../../replica/replica.js'

/**
 * The time by which a scan of the latest version may hide rows: no renewal that the scan misses can succeed for a row that
 * was overdue then. Undefined for other reads.
 *
 * A write judges deadlines by the log time at which it was proposed. So this is the time of the oldest write to the span
 * that is still in flight, or else the present. Call it when the read arrives. The leadership is confirmed after that, so
 * the writes of a later leader are later too. A renewal that is already prepared holds a lock, for which the scan waits.
 */
export function settledTimeMs(replica: Replica, request: GetRequest | ScanRequest, nowMs: number): number | undefined {
  if (request.kind !== 'scan' || request.at !== null) return undefined
  for (const command of replica.proposals.commandsInFlight()) {
    if (command.kind !== 'write' || command.logTimeMs === undefined) continue
    if (command.writes.some(({ key }) => contains(request, key))) return Math.min(command.logTimeMs, nowMs)
  }
  return nowMs
}
