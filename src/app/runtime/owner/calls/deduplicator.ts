/**
 * Decides whether a call to an entity has already run. This is why a call takes effect at most once.
 *
 * Every attempt of a call has the same id and the same `issuedAt`. Running the call writes a commit that has this id and
 * the outcome, atomically with the call's effects. Three facts hold for an entity's log:
 *
 * 1. Only the shard's owner appends to it (see `Fence`), and that owner reports each call that it runs to `onRun`.
 * 2. Timestamps never decrease along the log, and a call's commit is never earlier than its `issuedAt`.
 * 3. The log loses commits only at its old end. If it is erased as a whole, the time of its last commit is kept, in a
 *    tombstone or in the shard's `erasedAt`, and the next log starts after that time.
 *
 * So a call is new if no commit since its `issuedAt` has its id. `classify` answers from the cheapest source that
 * covers this period:
 *
 * | the call | where an earlier attempt would be found |
 * |---|---|
 * | was issued in the last seconds, as nearly all are | `RecentCalls`, in memory |
 * | was refused by backpressure, and has not run since | nowhere: it was new then, and fact 1 says that it still is |
 * | is older | the log, which `searchEarlierCalls` reads backward to `issuedAt` |
 * | has an idempotency key without a time | its idempotency record, which is written with the commit |
 * | comes from a workflow run | the log, and then its receipt, which outlives the log |
 *
 * If a part of the period has been trimmed or erased and nothing was found, the call is too old: we cannot tell whether
 * it ran, so it must not run.
 *
 * A read takes time, during which another attempt of the same call may run. Its result therefore says up to which
 * revision it holds, and `classify` checks the later commits in `RecentCalls`. An answer is valid only until the
 * entity's next transition, so run a new call without awaiting anything first.
 */
import { BoundedSet } from '../../../../common/base/bounded.js'
import type { Call } from '../../../model/entity/machine.js'
import type { EntityKey, StoredShardSummary } from '../../../model/entity/rows.js'
import type { StoredEntity } from '../../base/log.js'
import type { AppPorts } from '../../base/ports.js'
import { readTombstoneMs } from '../erasure/tombstones.js'
import type { ReadCallbacks, ShardServices } from '../services.js'
import { type EarlierCall, hasRecord } from './idempotency.js'
import { type CallLookup, type SearchResult, searchEarlierCalls } from './log-search.js'
import { type LogPosition, RecentCalls } from './recent-calls.js'

/** While a search is running, recent call ids are forgotten only once in this many sweeps. */
const SWEEPS_PER_ROTATION_IN_SEARCH = 15
/**
 * A user's key such as `job@3` only looks as if it had a time, so the search for it would read the whole log. Its record
 * keeps it as long as any other key. The log matters only for an attempt that 0.8.0 has run, and by default 0.8.0 has
 * kept no commit for this long.
 */
const DEFAULT_KEY_SEARCH_MS = 3 * 86_400_000
const REFUSED_CALLS_MAX = 10_000
/** How long a refusal postpones log trimming. The sender retries much sooner, and each refusal renews the hold. */
const LOG_HOLD_MS = 30_000

export type CallVerdict =
  | { readonly kind: 'new' }
  | { readonly kind: 'repeated'; readonly earlier: EarlierCall }
  /** The history that would show an earlier attempt is gone. */
  | { readonly kind: 'tooOld' }
  /** Memory cannot tell. Call `read`, and then ask again. */
  | { readonly kind: 'needsRead' }

const NEW: CallVerdict = { kind: 'new' }
const TOO_OLD: CallVerdict = { kind: 'tooOld' }
const NEEDS_READ: CallVerdict = { kind: 'needsRead' }

/** The entity's present log, including the transitions that are not committed yet. */
export interface CurrentLog {
  /** It is 0 if the log is empty. */
  readonly revision: number
  /** The timestamp of the first commit. */
  readonly createdAt: number
}

/** What the deduplicator uses of its entity. `ActiveEntity` documents the members. */
export interface DeduplicatedEntity {
  readonly key: EntityKey
  readonly committed: number
  readonly shard: Pick<ShardServices, 'read' | 'nowMs'> & {
    readonly definition: { readonly retentionMs: number; readonly hasDefaultRetention?: boolean }
    readonly host: { readonly ports: Pick<AppPorts, 'db' | 'limits'> }
    readonly fence: { readonly summary: Required<Pick<StoredShardSummary, 'erasedAt' | 'tombstonedAt'>> }
    readonly commits: { afterCommit(action: () => void): void }
  }
}

interface QueuedSearch {
  readonly lookup: CallLookup
  readonly callbacks: ReadCallbacks<void>
}

/** The calls that backpressure has refused. Messages are retried without end, and each retry must not cost a search. */
interface Refusals {
  readonly callIds: BoundedSet<string>
  /** The cluster time until which the log must not be trimmed. */
  holdsLogUntilMs: number
}

/** There is one for each entity in memory. */
export class CallDeduplicator {
  readonly #entity: DeduplicatedEntity
  #recent: RecentCalls
  /** When the last log with a tombstone ended, or 0 if the entity has no tombstone. Null until a call has needed it. */
  #tombstoneMs: number | null = null
  #refusals: Refusals | null = null
  /** The lookups that wait for the next search. Null if no search is running. */
  #nextSearch: QueuedSearch[] | null = null
  #sweepsInSearch = 0

  /** `log` is what the entity's first load has read. */
  constructor(entity: DeduplicatedEntity, log: StoredEntity) {
    this.#entity = entity
    this.#recent = recentCallsOf(log)
  }

  /** Whether a search is running, during which the entity must stay in memory. */
  get isSearching(): boolean {
    return this.#nextSearch !== null
  }

  /** Whether the log must not be trimmed now, because the retry of a refused call would then be too old. */
  get holdsLog(): boolean {
    return this.#refusals !== null && this.#entity.shard.nowMs() < this.#refusals.holdsLogUntilMs
  }

  /** `lookup` is the request that contains the call, with what has been read for it so far. */
  classify(call: Call, { searchResult }: CallLookup, log: CurrentLog): CallVerdict {
    const earlier = searchResult?.earlierCalls.get(call.id)
    if (earlier !== undefined) return { kind: 'repeated', earlier }
    const wasTooOld = searchResult?.tooOld.has(call.id) === true
    // For a call with a receipt, 'tooOld' tells the sender that the call has not run. An old search cannot promise
    // that, because another attempt may have run since. So such a call goes through the checks below.
    if (wasTooOld && call.receipt === undefined) return TOO_OLD
    if (this.#needsTombstone(call, log)) return NEEDS_READ

    const erasedAtMs = Math.max(this.#entity.shard.fence.summary.erasedAt, this.#tombstoneMs ?? 0)
    const mayBeInErasedLog = mayPrecedeLog(call, log, erasedAtMs)
    const wasRefused = this.#refusals?.callIds.has(call.id) === true
    if (!wasRefused) {
      if (this.#needsSearch(call, searchResult)) return NEEDS_READ
      // A receipt outlives even an erased log.
      if (mayBeInErasedLog && call.receipt === 'keep' && searchResult === null) return NEEDS_READ
    }
    return mayBeInErasedLog || wasTooOld ? TOO_OLD : NEW
  }

  /**
   * Reads what `classify` lacks for the calls of a lookup. It may need a further read afterwards. Other calls of the
   * entity are not blocked meanwhile.
   */
  read(lookup: CallLookup, log: CurrentLog, callbacks: ReadCallbacks<void>): void {
    if (lookup.calls.some((call) => this.#needsTombstone(call, log))) this.#readTombstone(callbacks)
    else if (this.#nextSearch === null) this.#search([{ lookup, callbacks }])
    else this.#nextSearch.push({ lookup, callbacks })
  }

  /** Call this as soon as the call has run, without awaiting anything first. */
  onRun({ id }: Call): void {
    this.#recent.add(id)
    this.#refusals?.callIds.delete(id)
  }

  /** Notes that a new call has been undone by backpressure, and will be retried. */
  onRefused({ id, issuedAt }: Call): void {
    const { shard } = this.#entity
    this.#refusals ??= { callIds: new BoundedSet(REFUSED_CALLS_MAX), holdsLogUntilMs: 0 }
    this.#refusals.callIds.add(id)
    const holdUntilMs = shard.nowMs() + LOG_HOLD_MS
    const expiresSoon = issuedAt + shard.definition.retentionMs < holdUntilMs
    if (expiresSoon) this.#refusals.holdsLogUntilMs = holdUntilMs
  }

  /** Notes that the whole log has been erased. `lastCommitMs` is the timestamp of its last commit. */
  onErased(lastCommitMs: number): void {
    this.#tombstoneMs = lastCommitMs
    this.#recent = new RecentCalls({ revision: 0, timeMs: 0 })
  }

  /** Forgets the older half of the recent calls. `end` is the end of the log. */
  sweep(end: LogPosition): void {
    // Forget more slowly during a search. Otherwise a slow search would have to be repeated for ever.
    if (this.isSearching) {
      this.#sweepsInSearch++
      if (this.#sweepsInSearch % SWEEPS_PER_ROTATION_IN_SEARCH !== 0) return
    }
    const hasForgotten = this.#recent.rotate(end)
    if (hasForgotten) this.#entity.shard.host.ports.limits.onHit('recentCallsMs')
  }

  #needsTombstone(call: Call, log: CurrentLog): boolean {
    // The shard knows only the time of its latest tombstone, and not which entity it is for.
    return this.#tombstoneMs === null && mayPrecedeLog(call, log, this.#entity.shard.fence.summary.tombstonedAt)
  }

  #needsSearch(call: Call, searchResult: SearchResult | null): boolean {
    if (!hasRecord(call)) return this.#recent.mayHaveRun(call, searchResult?.upToRevision ?? 0)
    // The first attempt may have been made at any time, and its record may have outlived the log.
    return searchResult === null || this.#recent.mayHaveRun({ id: call.id, issuedAt: 0 }, searchResult.upToRevision)
  }

  #readTombstone({ done, failed }: ReadCallbacks<void>): void {
    const { shard, key } = this.#entity
    const onRead = (ms: number) => {
      // An erasure during the read has set a later time.
      this.#tombstoneMs ??= ms
      done()
    }
    shard.read(() => readTombstoneMs(shard.host.ports.db, key), { done: onRead, failed })
  }

  /** Runs one search at a time, for all the lookups that have queued up during the one before. */
  #search(searches: readonly QueuedSearch[]): void {
    const { shard, key } = this.#entity
    const lookups = searches.map(({ lookup }) => lookup)
    const next: QueuedSearch[] = []
    this.#nextSearch = next
    const startNext = () => {
      this.#nextSearch = null
      if (next.length > 0) this.#search(next)
    }
    const recordedFromMs = shard.definition.hasDefaultRetention ? shard.nowMs() - DEFAULT_KEY_SEARCH_MS : 0
    const search = () =>
      searchEarlierCalls(shard.host.ports, { key, upToRevision: this.#entity.committed, recordedFromMs }, lookups)
    const done = () => {
      for (const { callbacks } of searches) callbacks.done()
      startNext()
    }
    const failed = (error: unknown) => {
      for (const { callbacks } of searches) callbacks.failed(error)
      startNext()
    }
    // An earlier attempt may be in a batch that is not in the store yet.
    shard.commits.afterCommit(() => shard.read(search, { done, failed }))
  }
}

/** A load reads the commits since the last snapshot, so their calls are known without a search. */
function recentCallsOf({ tail, snapshotAt }: StoredEntity): RecentCalls {
  const commits = tail?.commits ?? []
  const snapshotRevision = (tail?.revision ?? 0) - commits.length
  const recent = new RecentCalls({ revision: snapshotRevision, timeMs: snapshotAt })
  for (const { cause } of commits) {
    if (cause.kind === 'call' && !hasRecord(cause.call)) recent.add(cause.call.id)
  }
  return recent
}

/** Returns whether the call may be in an earlier log of the entity, if that log has ended at the time `endedMs`. */
function mayPrecedeLog(call: Call, log: CurrentLog, endedMs: number): boolean {
  if (endedMs === 0 || call.issuedAt > endedMs || hasRecord(call)) return false
  return log.revision === 0 || call.issuedAt < log.createdAt
}
