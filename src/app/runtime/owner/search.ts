import type { StoredCommit } from '../../model/entity/commit.js'
import type { Call, EntityMachine } from '../../model/entity/machine.js'
import type { Outcome } from '../../model/entity/outcome.js'
import { receiptKey } from '../../model/entity/receipts.js'
import type { RecentCalls } from '../../model/entity/recent-calls.js'
import { type EntityKey, entityName, hash } from '../../model/entity/rows.js'
import { decode, encode } from '../../model/entity/values.js'
import { rowsNewestFirst } from '../base/log.js'
import { IDEMPOTENT_CALL_PREFIX, type Respond } from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import { type EarlierCall, hasRecord, readRecord } from './idempotency.js'

/** The number of idempotency records that one search reads concurrently. */
const RECORD_READS_MAX = 64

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
  /** The calls that would have a receipt but have none, and are older than the log. */
  expired?: Set<string>
}

/** Returns whether the store must be searched, or searched again, before the call may run. */
export function needsSearch(call: Call, { found, searchedUpTo }: CallBatch, recent: RecentCalls): boolean {
  if (found?.has(call.id)) return false
  if (!hasRecord(call)) return recent.mayHaveRun(call, searchedUpTo)
  // The first attempt may have been made at any time, and its record may have outlived the log.
  return found === null || recent.mayHaveRun({ id: call.id, issuedAt: 0 }, searchedUpTo)
}

/** Returns whether the call may be in an earlier log of the entity, if that has ended at the time `endedMs`. */
export function mayPrecedeLog({ revision, createdAt }: EntityMachine, call: Call, endedMs: number): boolean {
  return endedMs > 0 && call.issuedAt <= endedMs && !hasRecord(call) && (revision === 0 || createdAt > call.issuedAt)
}

/** Looks for earlier attempts of the calls, and stores the results in the requests. Revision `upTo` is committed. */
export async function findEarlierCalls(
  ports: AppPorts,
  entity: EntityKey,
  upTo: number,
  requests: readonly CallBatch[],
): Promise<void> {
  const calls = requests.flatMap((request) => request.calls)
  const ids = [...new Set(calls.filter(hasRecord).map(({ id }) => id))]
  const records = new Map<string, EarlierCall | undefined>()
  while (ids.length > 0) {
    const read = async (id: string) => records.set(id, await readRecord(ports.db, entity, id))
    await Promise.all(ids.splice(0, RECORD_READS_MAX).map(read))
  }
  if (!calls.every(hasRecord)) await searchLog(ports, entity, upTo, requests)
  for (const request of requests) {
    request.found ??= new Map()
    request.searchedUpTo = upTo
    for (const { id } of request.calls) if (records.get(id)) request.found.set(id, records.get(id)!)
  }
}

/**
 * Deduplicates calls by searching the log backward from revision `upTo`, in one pass for all requests. The results are
 * stored in the requests. A call that is older than the searched history gets the outcome OUTCOME_UNKNOWN, unless it
 * uses a receipt.
 */
async function searchLog(
  { db, limits }: AppPorts,
  entity: EntityKey,
  upTo: number,
  requests: readonly CallBatch[],
): Promise<void> {
  const calls = requests.flatMap((request) => request.calls).filter((call) => !hasRecord(call))
  const issuedAtMin = earliest(calls)
  // Anyone can make up an old idempotency key, so searches for keys are bounded. Searches for other calls are not.
  const trustedIssuedAtMin = earliest(calls.filter(({ id }) => !id.startsWith(IDEMPOTENT_CALL_PREFIX)))
  const searchedMin = requests.reduce((min, { searchedUpTo }) => Math.min(min, searchedUpTo), upTo)
  const wanted = new Set(calls.map(({ id }) => id))
  const earlierCalls = new Map<string, EarlierCall>()
  let erasedCalls = new Set<number>()
  let oldest = { revision: upTo + 1, timeMs: Number.POSITIVE_INFINITY }
  for await (const { rowType: type, revision, bytes } of rowsNewestFirst(db, entity, upTo)) {
    if (type !== 'commit') continue
    const { timeMs, call, outcome, isFirst, erased } = decode<StoredCommit>(bytes)
    if (erased !== undefined) {
      erasedCalls = new Set(erased.calls)
      oldest = { revision: revision + 1, timeMs: erased.afterMs }
      break
    }
    // A log may start above revision 1. Reaching its first commit still means that the whole log has been searched.
    oldest = { revision: isFirst ? 1 : revision, timeMs }
    if (call !== undefined && wanted.delete(call.id))
      earlierCalls.set(call.id, { outcome: encode(outcome), argsHash: call.argsHash })
    if (wanted.size === 0 || timeMs < issuedAtMin || revision <= searchedMin + 1) break
    if (timeMs < trustedIssuedAtMin && limits.exceeds('keySearchCommitsMax', upTo - revision + 2)) break
  }
  for (const { id, receipt } of calls) {
    const outcome = receipt === 'keep' && wanted.delete(id) ? await db.get<Outcome>(receiptKey(entity, id)) : undefined
    if (outcome !== undefined) earlierCalls.set(id, { outcome: encode(outcome) })
  }
  for (const request of requests) {
    request.expired ??= new Set()
    request.found ??= new Map()
    for (const { id, issuedAt, receipt } of request.calls) {
      if (hasRecord({ id })) continue
      const isCovered =
        (oldest.timeMs < issuedAt && !erasedCalls.has(hash(id))) || oldest.revision <= request.searchedUpTo + 1
      const earlier = request.found.get(id) ?? earlierCalls.get(id)
      if (earlier !== undefined) request.found.set(id, earlier)
      else if (!isCovered && receipt) request.expired.add(id)
      else if (!isCovered) request.found.set(id, { outcome: tooOldOutcome(entity) })
    }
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
