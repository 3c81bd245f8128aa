import type { Call } from '../../entity/machine.js'
import type { Outcome } from '../../entity/outcome.js'
import { type Commit, type EntityKey, entityName } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values.js'
import { rowsNewestFirst } from '../log.js'
import { IDEMPOTENT_CALL_PREFIX, type Respond } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { EarlierCall } from './idempotency.js'

/** The calls of one request, and the results of searching the log for earlier attempts of them. */
export interface CallBatch {
  readonly calls: readonly Call[]
  readonly respond: Respond
  /** See `CallsRequest`. */
  readonly senderOutboxBytes: number | undefined
  /** A call that is missing from `found` has no commit up to this revision. */
  searchedUpTo: number
  /** The calls that were found, by call id. */
  found: Map<string, EarlierCall> | null
}

/**
 * Deduplicates calls by searching the log backward from revision `upTo`, in one pass for all requests. The results are
 * stored in the requests. A call that is older than the searched history gets the outcome OUTCOME_UNKNOWN.
 */
export async function searchLog(
  { db, limits }: AppPorts,
  entity: EntityKey,
  upTo: number,
  requests: readonly CallBatch[],
): Promise<void> {
  const calls = requests.flatMap((request) => request.calls)
  const issuedAtMin = earliest(calls)
  // Anyone can make up an old idempotency key, so searches for keys are bounded. Searches for other calls are not.
  const trustedIssuedAtMin = earliest(calls.filter(({ id }) => !id.startsWith(IDEMPOTENT_CALL_PREFIX)))
  const searchedMin = requests.reduce((min, { searchedUpTo }) => Math.min(min, searchedUpTo), upTo)
  const wanted = new Set(calls.map(({ id }) => id))
  const earlierCalls = new Map<string, EarlierCall>()
  let oldest = { revision: upTo + 1, timeMs: Number.POSITIVE_INFINITY }
  for await (const { rowType: type, revision, bytes } of rowsNewestFirst(db, entity, upTo)) {
    if (type !== 'commit') continue
    const { timeMs, call, outcome, isFirst } = decode<Commit>(bytes)
    // A log may start above revision 1. Reaching its first commit still means that the whole log has been searched.
    oldest = { revision: isFirst ? 1 : revision, timeMs }
    if (call !== undefined && wanted.delete(call.id))
      earlierCalls.set(call.id, { outcome: encode(outcome), argsHash: call.argsHash })
    if (wanted.size === 0 || timeMs < issuedAtMin || revision <= searchedMin + 1) break
    if (timeMs < trustedIssuedAtMin && limits.exceeds('keySearchCommitsMax', upTo - revision + 2)) break
  }
  for (const request of requests) {
    request.found ??= new Map()
    for (const { id, issuedAt } of request.calls) {
      const isCovered = oldest.timeMs < issuedAt || oldest.revision <= request.searchedUpTo + 1
      const earlier = request.found.get(id) ?? earlierCalls.get(id)
      if (earlier !== undefined || !isCovered) request.found.set(id, earlier ?? { outcome: tooOldOutcome(entity) })
    }
    request.searchedUpTo = upTo
  }
}

function earliest(calls: readonly Call[]): number {
  return calls.reduce((min, { issuedAt }) => Math.min(min, issuedAt), Number.POSITIVE_INFINITY)
}

export function tooOldOutcome(entity: EntityKey): Uint8Array {
  const problem = `the call is older than the history that ${entityName(entity)} keeps or searches, and may have run`
  const message = `${problem}; check the entity's state before making a new call`
  return encode({ failed: 'OUTCOME_UNKNOWN', message } satisfies Outcome)
}
