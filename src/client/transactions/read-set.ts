import { assert } from '../../common/base/assert.js'
import type { Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import { contains, keySpan, mergeSpans } from '../../common/base/span.js'
import { chargedBytes, describeExcess } from '../../common/protocol/batch-size.js'
import { spanOfCondition } from '../../common/protocol/conditions.js'
import { firstOverdueVersion, type Row } from '../../common/protocol/rows.js'
import { lowestBound, type Priority } from '../../common/protocol/transactions.js'
import { SCANNED_ROWS_MAX } from '../../common/protocol/write.js'
import type { CoreCallOptions, ReadStamp } from '../calls/call.js'
import type { ClientCore } from '../core.js'
import { conflictOn } from '../errors.js'
import type { ScanCondition } from '../routing/write-parts.js'
import type { Page, PageRequest } from '../scans/pages.js'
import { findEmptyRanges, type PageAhead, ReadAhead } from '../scans/read-ahead.js'
import type { ClientCondition } from './part-errors.js'
import type { ReservationKeeper } from './reservation-keeper.js'

/** Reads that are repeated together. */
type Observation = { readonly keys: readonly Key[] } | { readonly span: Span; readonly version: Version }

/** What one reply covered, and when. */
type FreshObservation = Observation & ReadStamp

/** The reads that were called in one tick, or while the previous round was running. */
interface Round {
  readonly keys: Set<Key>
  readonly pages: PageRead[]
  readonly done: Promise<readonly CoveredPage[]>
}

/** A page with the part of the requested span for which it has all rows. */
export type CoveredPage = Page & { readonly covered: Span }

/** Returns the key at which a scan reaches its limit, or null if it needs the whole page. */
type FindLastKey = (page: CoveredPage) => Key | null

interface PageRead {
  readonly request: PageRequest
  readonly findLastKey: FindLastKey
}

/** Drops what comes after `lastKey` in the order of the scan, so that changes there cause no conflict. */
function endAt(page: CoveredPage, lastKey: Key, { reverse }: PageRequest): CoveredPage {
  const { start, end } = page.covered
  const covered = reverse ? { start: lastKey, end } : { start, end: keySpan(lastKey).end }
  const rows = page.rows.filter(({ key }) => contains(covered, key))
  return { ...page, rows, count: rows.length, covered }
}

/** The condition of an empty page needs no version. So a run of them is one condition, however many ranges it crosses. */
function joinEmptySpans(conditions: readonly ScanCondition[]): ScanCondition[] {
  const empty = mergeSpans(conditions.filter(({ count }) => count === 0).map(spanOfCondition))
  return [
    ...conditions.filter(({ count }) => count > 0),
    ...empty.map(
      ({ start, end }): ScanCondition => ({ kind: 'span', key: start, end, count: 0, since: NO_VERSION, keys: [] }),
    ),
  ]
}

/**
 * Performs and remembers the reads of one attempt of a transaction, and guarantees that they all show one state of the
 * database, even if the attempt later fails (opacity).
 *
 * Reads return the latest values, in rounds that do not overlap. For each range, the set remembers a version up to which
 * the range's writes belong to that state. If a reply shows nothing newer, it is consistent with the earlier reads.
 * Otherwise those are repeated first. If none has changed, all of them were still true when the new one was made, and
 * the state moves forward to that moment. Several new replies have no common moment, so they are repeated too.
 */
export class ReadSet {
  readonly #core: ClientCore
  readonly #priority: Priority
  readonly #callOptions: () => CoreCallOptions
  readonly #rows = new Map<Key, Row | null>()
  readonly #scanConditions: ScanCondition[] = []
  /** For each key, the last version of its range at which its row was found unchanged. */
  readonly #validAt = new Map<Key, Version>()
  /** The keys of all finished rounds. They are one observation, so repeating them takes one request per range. */
  readonly #keys: Key[] = []
  readonly #observations: Observation[] = [{ keys: this.#keys }]
  readonly #resolvedByRange = new Map<string, Version>()
  readonly #reservations: ReservationKeeper
  #readCount = 0
  #keyBytes = 0
  #scannedRows = 0
  #nextRound: Round | null = null
  /** Resolves when all rounds so far have ended. */
  idle: Promise<unknown> = Promise.resolve()
  /** The version at which the first of the scanned rows expires. The condition on a span does not check deadlines. */
  scansValidBefore: Version | null = null
  /** The first error of a read. All later reads fail with it, and the attempt must not commit. */
  failure: HoldfastError | null = null

  /** `callOptions` returns the remaining timeout, the signal and the place in the client's call order. */
  constructor(
    core: ClientCore,
    priority: Priority,
    reservations: ReservationKeeper,
    callOptions: () => CoreCallOptions,
  ) {
    this.#reservations = reservations
    this.#core = core
    this.#priority = priority
    this.#callOptions = callOptions
  }

  /** The conditions under which all reads would still return the same. */
  get conditions(): ClientCondition[] {
    const onKeys = [...this.#rows].map(
      ([key, row]): ClientCondition =>
        row === null
          ? { kind: 'absent', key, isRead: true }
          : { kind: 'version', key, version: row.version, isRead: true },
    )
    return [...onKeys, ...joinEmptySpans(this.#scanConditions)]
  }

  async get(keys: readonly Key[]): Promise<ReadonlyMap<Key, Row | null>> {
    // Even a known key joins a round, because the round that fetched it may not be validated yet.
    const round = this.#joinRound()
    for (const key of keys) round.keys.add(key)
    await round.done
    return this.#rows
  }

  /** Returns the result of an earlier `get`. */
  known(key: Key): Row | null {
    const row = this.#rows.get(key)
    assert(row !== undefined, 'the key has been read')
    return row
  }

  /** Counts a scan as one read, however many pages and ranges it takes. */
  countScan(): void {
    this.#readCount++
  }

  /**
   * Returns the reader for the pages of one scan. Plain probes find out how many ranges are empty, and one round then
   * reads them all. So the ranges behind the first row cause no conflicts, and earlier reads are repeated only once.
   */
  readAhead(findLastKey: FindLastKey): ReadAhead<CoveredPage> {
    const readEmptyRanges = async (request: PageRequest) => {
      const { timeout, signal, orderedAfter } = this.#callOptions()
      const empty = await findEmptyRanges(this.#core, request, { timeout, signal, orderedAfter })
      const read = async ({ unread }: PageAhead) => ({
        unread,
        page: await this.#page({ request: { ...request, ...unread, limit: 1 }, findLastKey: () => null }),
      })
      return Promise.all(empty.map(read))
    }
    return new ReadAhead({ read: (request) => this.#page({ request, findLastKey }), readEmptyRanges })
  }

  async #page(read: PageRead): Promise<CoveredPage> {
    const round = this.#joinRound()
    const index = round.pages.length
    round.pages.push(read)
    return (await round.done)[index]!
  }

  /** @throws HoldfastError `CONFLICT` if anything that was read has changed since. */
  async revalidate(observations: readonly Observation[] = this.#observations): Promise<void> {
    await Promise.all(observations.map((each) => ('keys' in each ? this.#repeatGet(each) : this.#repeatScan(each))))
  }

  #joinRound(): Round {
    if (this.#nextRound !== null) return this.#nextRound
    const round: Round = { keys: new Set(), pages: [], done: this.idle.then(() => this.#run(round)) }
    this.idle = round.done.catch((error: HoldfastError) => {
      this.failure ??= error
    })
    this.#nextRound = round
    return round
  }

  async #run(round: Round): Promise<readonly CoveredPage[]> {
    this.#nextRound = null
    if (this.failure !== null) throw this.failure
    const keys = [...round.keys].filter((key) => !this.#rows.has(key))
    this.#countKeys(keys)
    const fresh: FreshObservation[] = []
    const [, ...pages] = await Promise.all([
      this.#fetchRows(keys, fresh),
      ...round.pages.map((read) => this.#fetchPage(read, fresh)),
    ])
    if (this.#scannedRows > SCANNED_ROWS_MAX)
      throw tooLarge(`${this.#scannedRows} rows of scans, expected at most ${SCANNED_ROWS_MAX}`)
    if (fresh.some(({ range, newest }) => newest > (this.#resolvedByRange.get(range) ?? -1))) {
      await this.revalidate(fresh.length === 1 ? this.#observations : [...this.#observations, ...fresh])
      for (const { range, resolved } of fresh) this.#resolvedByRange.set(range, resolved)
    }
    for (const each of fresh) {
      if ('keys' in each) this.#keys.push(...each.keys)
      else this.#observations.push(each)
    }
    return pages
  }

  /** Each read becomes a condition of the commit, which has its key but not its value. */
  #countKeys(keys: readonly Key[]): void {
    const { limits } = this.#core
    this.#readCount += keys.length
    for (const key of keys) this.#keyBytes += key.length
    const reads = { count: this.#readCount, bytes: this.#keyBytes }
    if (chargedBytes(reads, limits) <= limits.batchBytesMax) return
    throw tooLarge(`${reads.count} keys and spans, whose keys have ${describeExcess(reads, limits)}`)
  }

  async #fetchRows(keys: readonly Key[], fresh: FreshObservation[]): Promise<void> {
    const options = this.#optionsFor(({ range, version, newest, resolved }, answered) => {
      fresh.push({ range, version, newest, resolved, keys: answered })
      for (const key of answered) this.#validAt.set(key, version)
    })
    const rows = await this.#core.get(keys, options)
    for (const [index, key] of keys.entries()) this.#rows.set(key, rows[index]!)
  }

  async #fetchPage({ request, findLastKey }: PageRead, fresh: FreshObservation[]): Promise<CoveredPage> {
    // Reading ahead must not exceed the limit, since the caller may stop before it.
    const limit = Math.min(request.limit, Math.max(1, SCANNED_ROWS_MAX - this.#scannedRows))
    const { page: fetched, stamp } = await this.#stampedPage({ ...request, limit })
    const { start, end, reverse } = request
    const { resume } = fetched
    const whole = { ...fetched, covered: reverse ? { start: resume ?? start, end } : { start, end: resume ?? end } }
    const lastKey = findLastKey(whole)
    const page = lastKey === null ? whole : endAt(whole, lastKey, request)
    const { covered } = page
    const keys = page.rows.map(({ key }) => key)
    const bounds = { key: covered.start, end: covered.end }
    this.#scanConditions.push({ kind: 'span', ...bounds, count: keys.length, since: stamp.version, keys })
    this.#scannedRows += keys.length
    this.scansValidBefore = lowestBound([this.scansValidBefore, firstOverdueVersion(page.rows)])
    fresh.push({ ...stamp, span: covered })
    return page
  }

  async #repeatGet({ keys }: { readonly keys: readonly Key[] }): Promise<void> {
    if (keys.length === 0) return
    let suspect: Key | undefined
    const onReply = ({ newest, version }: ReadStamp, answered: readonly Key[]): void => {
      suspect ??= answered.find((key) => newest > this.#validAt.get(key)!)
      if (suspect === undefined) for (const key of answered) this.#validAt.set(key, version)
    }
    const rows = await this.#core.get([...keys], this.#optionsFor(onReply, { omitValues: true }))
    if (suspect === undefined) return
    const changed = keys.find((key, index) => rows[index]?.version !== this.#rows.get(key)?.version)
    throw conflictOn(changed ?? suspect)
  }

  async #repeatScan({ span, version }: Extract<Observation, { span: Span }>): Promise<void> {
    const request = { end: span.end, reverse: false, keysOnly: true, limit: this.#core.pageRowsMax }
    for (let start: Key | null = span.start; start !== null;) {
      const { page, stamp } = await this.#stampedPage({ ...request, start })
      if (stamp.newest > version) throw conflictOn(start, `the span from ${formatKey(start)}`)
      start = page.resume
    }
  }

  async #stampedPage(request: PageRequest): Promise<{ page: Page; stamp: ReadStamp }> {
    const stamps: ReadStamp[] = []
    const options = this.#optionsFor((stamp) => stamps.push(stamp))
    return { page: await this.#core.scanPage(request, options), stamp: stamps[0]! }
  }

  #optionsFor(onReply: (stamp: ReadStamp, keys: readonly Key[]) => void, { omitValues = false } = {}): CoreCallOptions {
    const { isReserving } = this.#reservations
    const { timeout, signal, orderedAfter } = this.#callOptions()
    return {
      timeout,
      signal,
      orderedAfter,
      transaction: { reserve: isReserving ? this.#priority : null, omitValues },
      onStamp: (stamp, keys) => {
        if (isReserving) this.#reservations.onReserved(stamp.range, keys[0]!)
        onReply(stamp, keys)
      },
    }
  }
}

function tooLarge(what: string): HoldfastError {
  return new HoldfastError('TOO_LARGE', `a transaction reads ${what}; use snapshot() to read more`)
}
