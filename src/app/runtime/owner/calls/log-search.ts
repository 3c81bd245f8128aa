/**
 * Reads the store to find earlier attempts of calls. deduplicator.ts explains when that is needed, and why it is
 * enough.
 *
 * Most calls are found by scanning the entity's log backward. A call whose idempotency key has no time has an
 * idempotency record instead. A call from a workflow run also leaves a receipt, which outlives the log.
 */

import type { Outcome } from '../../../model/entity/calls/outcome.js'
import type { StoredCommit } from '../../../model/entity/log/commit.js'
import type { Call } from '../../../model/entity/machine.js'
import { receiptKey } from '../../../model/entity/messages/receipts.js'
import { type EntityKey, hash } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { rowsNewestFirst } from '../../base/log.js'
import { IDEMPOTENT_CALL_PREFIX } from '../../base/messages.js'
import type { AppPorts } from '../../base/ports.js'
import { type EarlierCall, hasRecord, mayBeOnlyInLog, readRecord } from './idempotency.js'

/** The number of idempotency records that one search reads concurrently. */
const RECORD_READS_MAX = 64

type SearchPorts = Pick<AppPorts, 'db' | 'limits'>

/** The calls of one request, and what the store says about them. */
export interface CallLookup {
  readonly calls: readonly Call[]
  /** Null until the first search has ended. */
  searchResult: SearchResult | null
}

/** What a search has found. A call that is in neither `earlierCalls` nor `tooOld` had not run as of `upToRevision`. */
export interface SearchResult {
  readonly upToRevision: number
  /** By call id. */
  readonly earlierCalls: ReadonlyMap<string, EarlierCall>
  /** The ids of the calls that were not found, and are older than the history that could be searched. */
  readonly tooOld: ReadonlySet<string>
}

/** The committed part of an entity's log. */
interface SearchedLog {
  readonly key: EntityKey
  readonly upToRevision: number
  /** Earlier commits are not searched for a call that has an idempotency record. */
  readonly recordedFromMs: number
}

interface ScanRequest {
  readonly calls: readonly Call[]
  /** Earlier searches have covered the log up to this revision. */
  readonly afterRevision: number
  /** The scan adds the earlier attempts that it finds, by call id. */
  readonly found: Map<string, EarlierCall>
}

/** How much of the log a backward scan has seen. */
interface Scan {
  /** The scan has read every commit from this revision on. It is 1 if the scan has reached the start of the log. */
  readonly fromRevision: number
  /** The scan has seen the call of every commit that is later than this time. */
  readonly afterMs: number
  /**
   * Some of those commits may have had their content erased. Only the hashes of their call ids remain, and are in here.
   */
  readonly erasedCalls: ReadonlySet<number>
}

/** Updates the `searchResult` of each lookup. One pass over the log serves them all. */
export async function searchEarlierCalls(
  ports: SearchPorts,
  log: SearchedLog,
  lookups: readonly CallLookup[],
): Promise<void> {
  const calls = lookups.flatMap((lookup) => lookup.calls)
  const found = new Map<string, EarlierCall>()
  const recordIds = [...new Set(calls.filter(hasRecord).map(({ id }) => id))]
  for (let at = 0; at < recordIds.length; at += RECORD_READS_MAX) {
    const readOne = async (id: string) => addIfFound(found, id, await readRecord(ports.db, log.key, id))
    await Promise.all(recordIds.slice(at, at + RECORD_READS_MAX).map(readOne))
  }

  const loggedCalls = calls.filter((call) => mayBeOnlyInLog(call) && !found.has(call.id))
  const afterRevision = lookups.reduce((min, lookup) => Math.min(min, searchedRevisionOf(lookup)), log.upToRevision)
  const scanned =
    loggedCalls.length === 0 ? null : await scanLog(ports, log, { calls: loggedCalls, afterRevision, found })

  for (const lookup of lookups) {
    const earlierCalls = new Map(lookup.searchResult?.earlierCalls)
    const tooOld = new Set(lookup.searchResult?.tooOld)
    for (const call of lookup.calls) {
      const earlier = earlierCalls.get(call.id) ?? found.get(call.id)
      if (earlier !== undefined) earlierCalls.set(call.id, earlier)
      else if (scanned !== null && !hasRecord(call) && !rulesOut(scanned, call, lookup)) tooOld.add(call.id)
    }
    lookup.searchResult = { upToRevision: log.upToRevision, earlierCalls, tooOld }
  }
}

function searchedRevisionOf({ searchResult }: CallLookup): number {
  return searchResult?.upToRevision ?? 0
}

/**
 * The scan has not found the call. Returns whether it has covered enough of the log to prove that the call has not run.
 */
function rulesOut(scan: Scan, { id, issuedAt }: Call, lookup: CallLookup): boolean {
  const reachesEarlierSearch = scan.fromRevision <= searchedRevisionOf(lookup) + 1
  const reachesIssueTime = scan.afterMs < issuedAt && !scan.erasedCalls.has(hash(id))
  return reachesEarlierSearch || reachesIssueTime
}

/**
 * Reads the log backward until all calls are found, or no older commit can have one. Then it reads the receipts of the
 * calls that are still missing.
 */
async function scanLog(
  { db, limits }: SearchPorts,
  { key, upToRevision, recordedFromMs }: SearchedLog,
  { calls, afterRevision, found }: ScanRequest,
): Promise<Scan> {
  let scan: Scan = { fromRevision: upToRevision + 1, afterMs: Number.POSITIVE_INFINITY, erasedCalls: new Set() }
  const wanted = new Set(calls.map(({ id }) => id))
  const issuedAtMin = Math.min(
    earliestIssueTime(calls.filter((call) => !hasRecord(call))),
    Math.max(recordedFromMs, earliestIssueTime(calls.filter(hasRecord))),
  )
  // Anyone can make up an old idempotency key, so searches for keys are bounded. Searches for other calls are not.
  const trustedIssuedAtMin = earliestIssueTime(calls.filter(({ id }) => !id.startsWith(IDEMPOTENT_CALL_PREFIX)))
  for await (const { rowType, revision, bytes } of rowsNewestFirst(db, key, { upTo: upToRevision })) {
    if (rowType !== 'commit') continue
    const { timeMs, call, outcome, isFirst, erased } = decode<StoredCommit>(bytes)
    if (erased !== undefined) {
      scan = { fromRevision: revision + 1, afterMs: erased.afterMs, erasedCalls: new Set(erased.calls) }
      break
    }
    // A log may start above revision 1. Reaching its first commit still means that the whole log has been searched.
    scan = { ...scan, fromRevision: isFirst ? 1 : revision, afterMs: timeMs }
    if (call !== undefined && wanted.has(call.id)) {
      wanted.delete(call.id)
      found.set(call.id, { outcome: encode(outcome), argsHash: call.argsHash, commit: { revision, timeMs } })
    }
    if (wanted.size === 0 || timeMs < issuedAtMin || revision <= afterRevision + 1) break
    const commitsRead = upToRevision - revision + 1
    if (timeMs < trustedIssuedAtMin && limits.exceeds('keySearchCommitsMax', commitsRead + 1)) break
  }

  const withReceipts = calls.filter(({ id, receipt }) => receipt === 'keep' && wanted.has(id))
  for (const id of new Set(withReceipts.map((call) => call.id))) {
    const outcome = await db.get<Outcome>(receiptKey(key, id))
    addIfFound(found, id, outcome && { outcome: encode(outcome) })
  }
  return scan
}

function addIfFound(found: Map<string, EarlierCall>, id: string, earlier: EarlierCall | undefined): void {
  if (earlier !== undefined) found.set(id, earlier)
}

function earliestIssueTime(calls: readonly Call[]): number {
  return calls.reduce((min, { issuedAt }) => Math.min(min, issuedAt), Number.POSITIVE_INFINITY)
}
