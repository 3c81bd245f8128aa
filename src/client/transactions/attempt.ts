import { expectNoExtraArguments } from '../../common/base/arguments.js'
import { brandInternalClass } from '../../common/base/brand.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Duration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Instant } from '../../common/base/instant.js'
import { contains, difference, intersection, keySpan } from '../../common/base/span.js'
import { withoutWaiters } from '../../common/base/waiter-keys.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { Row } from '../../common/protocol/rows.js'
import { lowestBound, type Priority } from '../../common/protocol/transactions.js'
import { SCANNED_ROWS_MAX } from '../../common/protocol/write.js'
import type { Put, ValueWrite } from '../../common/protocol/writes.js'
import { expectNoBucketValues } from '../buckets/deletion-guard.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { decodeConditionError } from '../data/conditions.js'
import type { RawOptions } from '../data/entries.js'
import type { KeyInput } from '../data/keys.js'
import { comparesValues, explainEncodings, withoutCurrentValues } from '../data/value-conditions.js'
import { ValueBudget } from '../data/value-size.js'
import { checkOf, deleteWrite, expireWrite, incrementWrite, putWrite } from '../data/writes.js'
import { ConflictError, conflictOn, RawConditionError } from '../errors.js'
import { checkOptions } from '../options.js'
import { deletionScanOf } from '../scans/delete-range.js'
import type { RowScan } from '../scans/scan.js'
import { type SpanOptions, visibleSpans } from '../scans/spans.js'
import { ObservedPromise } from './observed-promise.js'
import { findStaleRead } from './part-errors.js'
import { type CoveredPage, ReadSet } from './read-set.js'
import { ReservationKeeper } from './reservation-keeper.js'
import { RowReader } from './row-reader.js'
import type { Guard, Transaction, TransactionWriteOptions } from './types.js'
import { expires, rowAfter, WriteBuffer } from './write-buffer.js'

/** Every fetched row can cause a conflict, even if the caller leaves the loop before it. So pages start small. */
const FIRST_PAGE_ROWS = 100

export interface TransactionAttemptDeps {
  readonly core: ClientCore
  readonly codec: Codec
  readonly priority: Priority
  readonly reserveForMs: number
  /** Returns the remaining timeout, the signal and the place in the client's call order. */
  callOptions(): CoreCallOptions
}

export interface TransactionHooks extends Pick<TransactionAttemptDeps, 'core' | 'callOptions'> {
  /** Like `getMany`, with stored keys and encoded values. */
  getRows(keys: readonly Key[]): Promise<readonly (Row | null)[]>
  /** Returns the row that a read would return now. The attempt must have read or written its key. */
  knownRow(key: Key): Row | null
  /** Buffers writes of distinct keys: all of them, or none if it throws. */
  buffer(writes: readonly ValueWrite[]): void
  /** Runs a write that must end before the transaction's callback returns. If it fails unnoticed, so does the commit. */
  track<T>(call: () => Promise<T>): Promise<T>
  /** Calls `check` once the callback has returned. If it throws, nothing is written. */
  beforeCommit(check: () => void): void
  /** Makes the commit a conflict unless its version is below the bound, which is computed just before the commit. */
  commitBefore(bound: () => Promise<Version>): void
}

/** The `tx` of one call of a transaction's callback. It commits as a batch whose conditions validate its reads. */
export class TransactionAttempt extends RowReader implements Transaction {
  readonly attempt: number
  readonly reads: ReadSet
  readonly #deps: TransactionAttemptDeps
  readonly #reservations: ReservationKeeper
  readonly #writes: WriteBuffer
  readonly #guards: Condition[] = []
  readonly #guardValues = new ValueBudget('the checks of a transaction')
  readonly #versionBounds: (() => Promise<Version>)[] = []
  readonly #finalChecks: (() => void)[] = []
  readonly #asyncWrites: ObservedPromise<unknown>[] = []
  /** The spans of the `deleteRange` calls that are still listing their keys. */
  readonly #deleting = new Set<Span>()
  /** For each `expire` that is still reading its key, a promise that resolves once it has ended. */
  readonly #expiring = new Map<Promise<void>, Key>()
  #pendingCalls = 0
  #hasEnded = false
  #hasWritten = false

  constructor(deps: TransactionAttemptDeps) {
    super()
    this.#deps = deps
    this.attempt = deps.priority.attempt
    this.#reservations = new ReservationKeeper(deps.core, deps.priority, deps.reserveForMs)
    this.reads = new ReadSet(deps.core, deps.priority, this.#reservations, deps.callOptions)
    this.#writes = new WriteBuffer(deps.core.limits)
  }

  put(key: KeyInput, value: unknown, options: TransactionWriteOptions & RawOptions = {}): void {
    checkOptions('put in a transaction', options)
    this.#buffer([putWrite(key, value, options, this.#deps.codec)])
  }

  delete(key: KeyInput, ...extra: unknown[]): void {
    expectNoExtraArguments('tx.delete', extra, 'it takes one key, so pass a condition to tx.check')
    this.#buffer([deleteWrite(key)])
  }

  increment(key: KeyInput, ...more: [by?: number, options?: TransactionWriteOptions]): void {
    const [by, options = {}] = more
    checkOptions('increment in a transaction', options)
    this.#buffer([incrementWrite(key, more.length === 0 ? 1 : by, options, this.#deps.codec)])
  }

  expire(key: KeyInput, ttl: Duration | Instant | null, ...extra: unknown[]): Promise<boolean> {
    return this.#trackWrite(async () => {
      expectNoExtraArguments('tx.expire', extra, 'pass a condition to tx.check')
      const { key: stored, ttlMs, expiresAt } = expireWrite(key, ttl)
      const ended = Promise.withResolvers<void>()
      this.#expiring.set(ended.promise, stored)
      try {
        return await this.#rewriteWithTtl(stored, { ttlMs, expiresAt })
      } finally {
        this.#expiring.delete(ended.promise)
        ended.resolve()
      }
    })
  }

  async #rewriteWithTtl(key: Key, expiry: Pick<Put, 'ttlMs' | 'expiresAt'>): Promise<boolean> {
    const earlier = this.#writes.get(key)
    const [row] = await this.getRows([key], false)
    if (this.#writes.get(key) !== earlier) {
      const message = `${formatKey(key)} was written while its TTL was being changed; await expire first`
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    if (!row) return false
    this.#buffer([{ kind: 'put', key, codec: row.codec, value: row.value, ...expiry }])
    return true
  }

  /** A read must show the deadline of an earlier `expire`, even if the callback has not awaited that. */
  #afterExpires(isRead: (key: Key) => boolean): Promise<unknown> {
    const running = [...this.#expiring].filter(([, key]) => isRead(key))
    return this.#track(() => Promise.all(running.map(([ended]) => ended)))
  }

  deleteRange(span: SpanOptions, ...extra: unknown[]): Promise<number> {
    const run = async (): Promise<number> => {
      expectNoExtraArguments('tx.deleteRange', extra, 'it takes one span, and no options')
      checkOptions('a span', span)
      const scan = deletionScanOf(span)
      this.#deleting.add(scan)
      const keys: Key[] = []
      try {
        await expectNoBucketValues(this.#deps.core, span, this.#deps.callOptions())
        for await (const rows of this.#scanRows(scan, false)) keys.push(...rows.map(({ key }) => key))
      } catch (error) {
        if ((error as HoldfastError).code !== 'TOO_LARGE') throw error
        const problem = `tx.deleteRange exceeds the ${SCANNED_ROWS_MAX} rows that a transaction can scan`
        const advice = 'delete smaller spans, or use db.deleteRange, which is not atomic'
        throw new HoldfastError('TOO_LARGE', `${problem}; ${advice}`, { cause: error })
      } finally {
        this.#deleting.delete(scan)
      }
      this.#buffer(keys.map((key) => ({ kind: 'delete', key })))
      return keys.length
    }
    return this.#trackWrite(run)
  }

  check(guard: Guard, ...extra: unknown[]): void {
    this.#checkOpen()
    expectNoExtraArguments('tx.check', extra, 'call it once for each condition')
    checkOptions('check in a batch', guard)
    const conditions = checkOf(guard, guard.codec ?? this.#deps.codec)
    this.#guards.push(...this.#guardValues.add(conditions))
  }

  /** What a layer on top of transactions, such as tables, needs beyond the public interface. */
  get hooks(): TransactionHooks {
    return {
      core: this.#deps.core,
      callOptions: this.#deps.callOptions,
      getRows: (keys) => this.getRows(keys, false),
      knownRow: (key) => this.#knownRow(key),
      buffer: (writes) => this.#buffer(writes),
      track: (call) => this.#trackWrite(call),
      beforeCommit: (check) => void this.#finalChecks.push(check),
      commitBefore: (bound) => void this.#versionBounds.push(bound),
    }
  }

  /** @throws HoldfastError `CONFLICT` if the attempt certainly had no effect, and another one may succeed. */
  async commit(): Promise<void> {
    this.#hasEnded = true
    if (this.reads.failure !== null) throw this.reads.failure
    if (this.#pendingCalls > 0) {
      const message = 'the callback of a transaction returned while one of its calls was running; await it'
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    // A callback may catch the failure of a write and go on. One that has forgotten an `await` must not commit without it.
    for (const write of this.#asyncWrites) if (!write.isObserved) await write
    for (const check of this.#finalChecks) check()
    const { core, priority, callOptions } = this.#deps
    const writes = this.#writes.all
    // The reads showed one state that existed during this call, so on their own they need no commit.
    if (writes.length + this.#guards.length === 0) return
    const conditions = [...this.#guards, ...this.reads.conditions]
    const bounds =
      this.#versionBounds.length === 0 ? [] : await Promise.all(this.#versionBounds.map((bound) => bound()))
    const before = lowestBound([...bounds, this.reads.scansValidBefore])
    const transaction = { priority, prepare: null, participants: [], before }
    const call = callOptions()
    try {
      await core.write({ conditions, writes, returnCurrent: comparesValues(this.#guards), transaction }, call)
      this.#hasWritten = true
    } catch (error) {
      if (error instanceof RawConditionError) throw await this.#explain(error)
      if ((error as HoldfastError).code !== 'CONFLICT') throw error
      const { key } = writes[0] ?? conditions[0]!
      throw new ConflictError(key, `the commit of ${formatKey(key)} was refused: ${(error as Error).message}`)
    }
  }

  /** Ends the attempt, whatever its outcome. A successful commit has ended the reservations already. */
  end(): void {
    this.#hasEnded = true
    this.#reservations.stop()
    if (!this.#hasWritten) this.#reservations.release()
  }

  protected override async getRows(keys: readonly Key[], showsDeadlines: boolean): Promise<readonly (Row | null)[]> {
    if (this.#deleting.size > 0) for (const key of keys) this.#checkNotDeleting(keySpan(key))
    if (showsDeadlines && this.#expiring.size > 0) await this.#afterExpires((key) => keys.includes(key))
    const own = keys.map((key) => this.#writes.get(key))
    const needed = keys.filter((_, index) => own[index] === undefined || own[index].kind === 'increment')
    const stored = await this.#track(() => this.reads.get(needed))
    const shown = showsDeadlines && own.some(expires) ? await this.#withDeadlines(own) : own
    return keys.map((key, index) => rowAfter(shown[index], stored.get(key) ?? null))
  }

  #knownRow(key: Key): Row | null {
    const own = this.#writes.get(key)
    return rowAfter(own, own === undefined || own.kind === 'increment' ? this.reads.known(key) : null)
  }

  /**
   * A TTL begins at the commit, whose time is not known yet. To read exactly what it will commit, the transaction lets
   * the TTL of a write begin when it first shows that write's deadline.
   */
  async #withDeadlines<Own extends ValueWrite | undefined>(own: readonly Own[]): Promise<Own[]> {
    const nowMs = await this.#track(() => this.#deps.core.clusterTimeMs(this.#deps.callOptions()))
    return own.map((write) => write && (this.#writes.fixDeadline(write, nowMs) as Own))
  }

  protected override scanRows(scan: RowScan): AsyncIterable<readonly Row[]> {
    return this.#scanRows(scan, true)
  }

  async *#scanRows(scan: RowScan, showsDeadlines: boolean): AsyncIterable<readonly Row[]> {
    this.#checkNotDeleting(scan)
    if (showsDeadlines && this.#expiring.size > 0) await this.#afterExpires((key) => contains(scan, key))
    // Later writes are not shown, so that a loop that inserts keys ahead of itself still ends.
    const written = this.#writes.all.filter(({ key }) => contains(scan, key))
    const own = showsDeadlines && written.some(expires) ? await this.#withDeadlines(written) : written
    const keysOnly = scan.keysOnly && own.every(({ kind }) => kind !== 'increment')
    const { reverse } = scan
    const unread: Span[] = reverse ? visibleSpans(scan).toReversed() : [...visibleSpans(scan)]
    let pageRows = scan.limit <= SCANNED_ROWS_MAX ? scan.limit : FIRST_PAGE_ROWS
    this.reads.countScan()
    let remaining = scan.limit
    const visibleRows = (page: CoveredPage) => withoutWaiters(withOwnWrites(page, own, reverse), scan)
    const pages = this.reads.readAhead((page) =>
      page.rows.length + own.length < remaining ? null : (visibleRows(page)[remaining - 1]?.key ?? null),
    )
    while (remaining > 0 && unread.length > 0) {
      const span = unread.shift()!
      // The stored rows that this transaction has deleted do not count towards the limit.
      const deleted = own.filter(({ kind, key }) => kind === 'delete' && contains(span, key)).length
      const limit = Math.min(Math.min(remaining, pageRows) + deleted, this.#deps.core.pageRowsMax)
      const page = await this.#track(() => pages.read({ ...span, reverse, keysOnly, limit }))
      if (page.rows.length > 0) pageRows *= 4
      unread.unshift(...difference(span, [page.covered]))
      const rows = visibleRows(page).slice(0, remaining)
      remaining -= rows.length
      yield rows
    }
  }

  /** The nodes cannot count for a transaction, because it needs the keys to apply its own writes and to validate. */
  protected override countRows(scan: RowScan): Promise<number> {
    return this.#track(async () => {
      let count = 0
      for await (const rows of this.#scanRows(scan, false)) count += rows.length
      return count
    })
  }

  /**
   * Tells a stale read from a guard that does not hold. A key can have both kinds of condition, and a guard can be
   * computed from a stale read, so a guard is blamed only if all reads are still current.
   */
  async #explain(error: RawConditionError): Promise<HoldfastError> {
    const stale = findStaleRead(error, this.#guards)
    if (stale !== undefined) return conflictOn(stale)
    await this.reads.revalidate()
    return decodeConditionError(withoutCurrentValues(explainEncodings(error, this.#guards)))
  }

  #buffer(writes: readonly ValueWrite[]): void {
    this.#checkOpen()
    if (this.#deleting.size > 0) for (const { key } of writes) this.#checkNotDeleting(keySpan(key))
    this.#writes.add(writes)
  }

  #trackWrite<T>(write: () => Promise<T>): Promise<T> {
    const result = ObservedPromise.of(this.#track(write))
    this.#asyncWrites.push(result)
    return result
  }

  /** A running `deleteRange` would delete what is written after it, and be invisible to what is read after it. */
  #checkNotDeleting(span: Span): void {
    this.#checkOpen()
    for (const deleting of this.#deleting) {
      const shared = deleting === span ? null : intersection(deleting, span)
      if (shared === null) continue
      const message = `${formatKey(shared.start)} is in a span that is still being deleted; await deleteRange first`
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
  }

  async #track<T>(call: () => Promise<T>): Promise<T> {
    this.#checkOpen()
    this.#pendingCalls++
    try {
      return await call()
    } finally {
      this.#pendingCalls--
    }
  }

  #checkOpen(): void {
    if (!this.#hasEnded) return
    throw new HoldfastError('INVALID_ARGUMENT', 'the transaction has ended; use tx only until its callback returns')
  }
}
brandInternalClass(TransactionAttempt, 'TransactionAttempt')

function withOwnWrites({ rows, covered }: CoveredPage, own: readonly ValueWrite[], reverse: boolean): readonly Row[] {
  const writes = own.filter(({ key }) => contains(covered, key))
  if (writes.length === 0) return rows
  const byKey = new Map<Key, Row | null>(rows.map((row) => [row.key, row]))
  for (const write of writes) byKey.set(write.key, rowAfter(write, byKey.get(write.key) ?? null))
  const ascending = [...byKey.keys()].sort().flatMap((key) => byKey.get(key) ?? [])
  return reverse ? ascending.reverse() : ascending
}
