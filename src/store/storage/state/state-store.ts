import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Backoff } from '../../../common/base/overload.js'
import type { Clock, Fatal, Logger } from '../../../common/base/ports.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import type { JournalRecord, StateRecord, Stored } from '../../kv/types.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { Row } from '../../../common/protocol/rows.js'
import { corruptionFromGap, mergeCorruption, type StateExtent } from '../corruption.js'
import type {
  Checkpoint,
  GcResult,
  FetchCallback,
  ChangeLogSpan,
  KeyLookup,
  PreparedFetch,
  RecordId,
  ScrubStatus,
  StateBatch,
  StateCorruption,
  StateDb,
  StateStore,
} from '../types.js'
import { type KeyBounds, hullOf, changeLogBounds, onlyKey, recordBounds } from './bounds.js'
import type { CollectWork } from './gc-pass.js'
import { CollectionPace } from './gc-throttle.js'
import { Collector } from './garbage-collector.js'
import { DamageReports } from './corruption-reporter.js'
import { DbReader } from './db-reader.js'
import { DbWriter } from './db-writer.js'
import { Deletions } from './deletions.js'
import { beginOf, EmptySpans, type Search } from './empty-spans.js'
import { encodeBatch } from './encode-batch.js'
import { FillGaps } from './gap-filler.js'
import { Gaps } from './gaps.js'
import { halve } from './split-key.js'
import { Ingest } from './ingest.js'
import { endOfKey, recordKey } from './keys.js'
import { LatestCache } from './latest-cache.js'
import { type OpenFetch, OpenFetches } from './pending-fetches.js'
import { Overlay } from './write-buffer.js'
import { type Page, PageScan } from './page-scan.js'
import { ReadBarrier } from './read-barrier.js'
import { readStored } from './read-record.js'
import { readJournals, readNamed, readRecords, type SnapshotPage } from './snapshot-read.js'
import { digestOf } from './span-digest.js'
import { WriteQueue } from './write-queue.js'

export interface StateStoreOptions {
  readonly db: StateDb
  /** The memory of the cache is allocated immediately. */
  readonly limits: Limits
  /** The highest version that a record in the database can have. Default: there are no records. */
  readonly newestVersion?: Version
  /** For background work. */
  readonly clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  /** For collection. Default: none. */
  readonly backoff?: Backoff
  /** Called once for each storage id and journal with data that is damaged, or may be. Such data is never returned. */
  readonly onCorruption: (damage: StateCorruption) => void
  /** Called if the database fails or has an unknown format. */
  readonly fatal: Fatal
  readonly logger: Logger
}

export function openStateStore(options: StateStoreOptions): StateStore {
  return new LevelStateStore(options)
}

interface JournalPage {
  readonly range: RangeId
  readonly from: Version
  readonly to: Version
  readonly bytesMax: number
}

class LevelStateStore implements StateStore {
  readonly #db: StateDb
  readonly #limits: Limits
  readonly #fatal: Fatal
  readonly #logger: Logger
  readonly #cache: LatestCache
  readonly #overlay = new Overlay()
  readonly #fetches = new OpenFetches()
  readonly #empty: EmptySpans
  readonly #writer: DbWriter
  readonly #reader: DbReader
  readonly #gaps: Gaps
  readonly #queue: WriteQueue
  readonly #ingest: Ingest
  readonly #deletions: Deletions
  readonly #pace: CollectionPace
  readonly #collector: Collector
  readonly #damage: DamageReports
  readonly gaps: FillGaps
  #marker: number
  /** No record has a higher version. */
  #newest: Version

  constructor({ db, limits, newestVersion = NO_VERSION, clock, backoff, onCorruption, fatal, logger }: StateStoreOptions) {
    this.#db = db
    this.#limits = limits
    this.#fatal = fatal
    this.#logger = logger
    this.#marker = db.marker
    this.#newest = newestVersion
    this.#cache = new LatestCache(limits)
    this.#empty = new EmptySpans(limits)
    this.#damage = new DamageReports({ db, onDamage: onCorruption, logger })
    const barrier = new ReadBarrier(clock)
    this.#writer = new DbWriter({
      ...{ db, barrier, clock, fatal, logger },
      written: () => this.#written,
      onDamage: (found) => this.#damage.report(found, { isOnRecord: true }),
    })
    this.#reader = new DbReader({ db, barrier, writer: this.#writer })
    this.#gaps = new Gaps(db)
    db.onCorruptTable = () => this.#writer.mend(() => {})
    this.#queue = new WriteQueue({
      db,
      limits,
      writer: this.#writer,
      clock,
      flushed: (record) => this.#overlay.remove(record),
    })
    this.#ingest = new Ingest({ db, queue: this.#queue, writer: this.#writer })
    this.#deletions = new Deletions({ db, queue: this.#queue, writer: this.#writer, clock, limits })
    this.#pace = new CollectionPace(clock, backoff)
    this.#collector = new Collector({
      db,
      limits,
      reader: this.#reader,
      gaps: this.#gaps,
      deletions: this.#deletions,
      pace: this.#pace,
      afterWritten: (passed) => this.#queue.afterWritten(passed),
      onError: (error, bounds) => this.#refused('collecting what is old', error, [bounds]),
    })
    this.gaps = new FillGaps({ db, gaps: this.#gaps, collector: this.#collector, ingest: this.#ingest })
  }

  get writeBufferBytes(): number {
    return this.#queue.bytes
  }

  get hasWaiters(): boolean {
    return this.#queue.isAwaited
  }

  get marker(): number {
    return this.#marker
  }

  get isFull(): boolean {
    return this.#writer.isFull
  }

  get scrub(): ScrubStatus {
    return this.#db.scrub
  }

  whenSpaceAvailable(action: () => void): void {
    this.#writer.whenSpaceAvailable(action)
  }

  peek({ storage, key }: { storage: StorageId; key: string }): Stored | null | undefined {
    const cached = this.#cache.get(storage, key)
    const found = cached !== undefined ? cached : this.#overlay.latest({ storage, key })
    if (found === undefined || this.#gaps.isEmpty) return found
    return this.#gaps.lost([{ storage, key, upTo: LAST_VERSION }], [found]).length === 0 ? found : undefined
  }

  fetch(lookups: readonly KeyLookup[], done: FetchCallback): void {
    this.prepareFetch(lookups).start(done)
  }

  /**
   * Records in the overlay are newer than anything in LevelDB at or below `upTo`: batches are written to it in order,
   * and after a crash LevelDB can have newer records only above `upTo`, where replay has not arrived yet. The keys
   * count as being read from now on, not from `start` on: otherwise a write in between could be replaced in the cache
   * by the older record.
   */
  prepareFetch(lookups: readonly KeyLookup[]): PreparedFetch {
    const results: (Stored | null)[] = []
    const missing: { readonly place: number; readonly open: OpenFetch; readonly bounds: KeyBounds }[] = []
    for (const [place, lookup] of lookups.entries()) {
      const { storage, key, upTo } = lookup
      const found = this.#overlay.upTo(lookup)
      results.push(found ?? null)
      if (found !== undefined) continue
      const bounds = { gte: recordKey(storage, key, upTo), lt: endOfKey(storage, key) }
      missing.push({ place, open: this.#fetches.begin(storage, key), bounds })
    }
    const cancel = (): void => {
      for (const { open } of missing) this.#fetches.end(open)
    }
    const answer = (done: FetchCallback, isRead = true): void => {
      const lost = this.#gaps.isEmpty ? [] : this.#gaps.lost(lookups, results)
      done(isRead && lost.length === 0 ? results : null, lost)
    }
    const start = (done: FetchCallback): void => {
      if (missing.length === 0) return answer(done)
      this.#seek(missing, (found) => {
        for (const [i, { place, open }] of missing.entries()) {
          const each = found?.[i]
          if (each === undefined) continue
          results[place] = each
          if (!open.overtaken) this.#cache.set(open.storage, open.key, each)
        }
        cancel()
        // If the damage could not be repaired, it is recorded by now.
        answer(done, found !== null)
      })
    }
    return { start, cancel }
  }

  write(batch: StateBatch, requiredWalBatch: number): void {
    const encoded = encodeBatch(batch, this.#overlay)
    for (const { range, record } of batch.changeLogs) {
      this.#damage.usesJournal(range)
      this.#newest = maxVersion(this.#newest, record.timestamp)
    }
    for (const { storage, record } of batch.records) {
      if (record.value !== null) this.#empty.wrote(storage, record.key)
      this.#fetches.overtake(storage, record.key)
      this.#cache.set(storage, record.key, record)
    }
    this.#pace.wrote(Math.max(batch.records.length, batch.changeLogs.length))
    this.#queue.push(encoded, requiredWalBatch)
  }

  onWalDurable(logBatch: number): void {
    this.#queue.logDurable(logBatch)
  }

  markLost(lookups: readonly KeyLookup[]): void {
    const damages = lookups.map(({ storage, key, upTo }) => {
      // After all newer versions.
      const from = recordKey(storage, key, (upTo + 1) as Version)
      const gap = { from, to: endOfKey(storage, key), upTo }
      return corruptionFromGap(gap, 'what was written there depended on what is lost', this.#written)
    })
    if (damages.length > 0) this.#damage.report(damages.reduce(mergeCorruption))
  }

  scan(page: Page, done: (rows: readonly Row[] | null, next: Key | null) => void): void {
    const readable = this.#gaps.readable(page)
    if (readable === null) return done(null, this.#gaps.behind(page))
    if (readable !== page.span) {
      const border = page.reverse ? readable.start : readable.end
      return this.#scan({ ...page, span: readable }, (rows, next) =>
        done(rows, rows === null ? null : (next ?? border)),
      )
    }
    this.#scan(page, done)
  }

  #scan(page: Page, done: (rows: readonly Row[] | null, next: Key | null) => void): void {
    const search: Search = { ...page }
    this.#empty.begin(search)
    const rest = (span: Span): Span | null => this.#empty.rest({ ...page, span })
    let scan: PageScan
    this.#read<Row, Key | null>(
      `a scan of storage id ${page.storage}`,
      recordBounds(page),
      (answer) => {
        scan = new PageScan(this.#db, { page, rest, limits: this.#limits }, answer)
        scan.start()
      },
      (rows, next) => {
        if (rows !== null && scan.hasPassedMuch) this.#empty.found(search, beginOf(rows[0], page.reverse) ?? next)
        else this.#empty.end(search)
        done(rows, rows === null ? null : next)
      },
    )
  }

  forEachChangeLogRecord(
    { range, from, to }: { range: RangeId; from: Version; to: Version },
    each: (record: JournalRecord) => void,
    done: (whole: boolean) => void,
  ): void {
    const next = (behind: Version): void =>
      this.#readJournal({ range, from: behind, to, bytesMax: this.#limits.changeLogPageBytes }, (records, more) => {
        for (const record of records ?? []) each(record)
        const last = records?.at(-1)
        if (!more || last === undefined) return done(records !== null)
        this.#limits.hit('changeLogPageBytes')
        next(last.timestamp)
      })
    next(from)
  }

  readSnapshot(page: SnapshotPage, done: (records: readonly StateRecord[] | null, more: boolean) => void): void {
    const bounds = recordBounds(page)
    if (this.#gaps.hide(bounds)) return done(null, false)
    this.#read<StateRecord, boolean>(
      `a snapshot of storage id ${page.storage}`,
      bounds,
      (answer) => readRecords({ db: this.#db, limits: this.#limits }, page, answer),
      done,
    )
  }

  readChangeLog(page: JournalPage, done: (records: readonly JournalRecord[] | null, more: boolean) => void): void {
    if (this.hasChangeLogGap(page)) return done(null, false)
    this.#readJournal(page, done)
  }

  hasChangeLogGap(span: ChangeLogSpan): boolean {
    return this.#gaps.hideJournal(span)
  }

  /** Reads the existing records, even if others are missing. */
  #readJournal(page: JournalPage, done: (records: readonly JournalRecord[] | null, more: boolean) => void): void {
    this.#damage.usesJournal(page.range)
    this.#read<JournalRecord, boolean>(
      `the journal of range ${page.range}`,
      changeLogBounds(page),
      (answer) => readJournals({ db: this.#db, limits: this.#limits }, page, answer),
      done,
    )
  }

  readRecordsById(
    names: readonly RecordId[],
    how: { bytesMax: number; isKept?: () => boolean },
    done: (records: readonly StateRecord[] | null) => void,
  ): void {
    const bounds = names.map(({ storage, key, version }) => onlyKey(recordKey(storage, key, version)))
    if (names.some(({ version }, at) => this.#gaps.hideRecord(bounds[at]!, version))) return done(null)
    this.#read<StateRecord, null>(
      'records that a journal names',
      hullOf(bounds),
      (answer) => readNamed(this.#db, { names, ...how }, answer),
      done,
    )
  }

  ingest(batch: StateBatch & { readonly replaces?: ChangeLogSpan }, done: () => void): void {
    for (const { range, record } of batch.changeLogs) {
      this.#damage.usesJournal(range)
      this.#newest = maxVersion(this.#newest, record.timestamp)
    }
    for (const { record } of batch.records) this.#newest = maxVersion(this.#newest, record.version)
    this.#pace.ingested(batch.records.length + batch.changeLogs.length)
    const { replaces, changeLogs } = batch
    if (replaces === undefined) return this.#ingest.write(batch, done)
    const kept = new Set(changeLogs.map(({ record }) => record.timestamp))
    this.#ingest.write(batch, () => this.#collector.clearJournal(replaces, kept, done))
  }

  tryActivateIngested(storages: Checkpoint['storages']): boolean {
    if (storages.some((piece) => this.#overlay.hasOf(piece))) return false
    for (const { storage } of storages) {
      this.#cache.forget(storage)
      this.#fetches.overtakeAll(storage)
      this.#empty.forget(storage)
    }
    return true
  }

  dropStorage(storage: StorageId, span: Span = { start: '' as Key, end: null }): void {
    this.#empty.forget(storage)
    this.#collector.drop({ storage, span })
  }

  gc(work: CollectWork, done: (collected: GcResult) => void): void {
    this.#collector.collect(work, done)
  }

  readonly estimateSplit: StateStore['estimateSplit'] = (work, done) => halve({ db: this.#db, reader: this.#reader }, work, done)

  get changeLogs(): ReadonlySet<RangeId> {
    return this.#damage.journals
  }

  discoverChangeLogs(done: () => void): void {
    this.#collector.findJournals((range) => this.#damage.usesJournal(range), done)
  }

  gcChangeLog(...[work, done]: Parameters<StateStore['gcChangeLog']>): void {
    this.#collector.collectJournal(work, (deleted, more, last) => {
      if (!more && work.upTo === LAST_VERSION) this.#damage.journals.delete(work.range)
      done(deleted, more, last)
    })
  }

  markChangeLogRepaired(range: RangeId): void {
    this.#db.markRepaired({ changeLog: range })
  }

  digest(slice: { storage: StorageId; span: Span; at: Version }, done: (digest: number | null) => void): void {
    digestOf(this, slice, done)
  }

  sync(done: () => void): void {
    this.#queue.afterWritten(() => {
      const deletesDone = this.#collector.syncBegins()
      let marker = 0
      this.#writer.attempt({
        alone: false,
        write: (written) =>
          this.#db.sync((error, found) => {
            marker = found
            written(error)
          }),
        done: () => {
          deletesDone()
          this.#marker = marker
          done()
        },
      })
    })
  }

  async close(): Promise<void> {
    this.#reader.close()
    this.#queue.close()
    this.#deletions.close()
    this.#collector.close()
    await this.#writer.close()
    await this.#db.close()
  }

  /** The first record within each of these bounds. Null: one of them is damaged. */
  #seek(
    missing: readonly { readonly bounds: KeyBounds }[],
    done: (found: readonly (Stored | null)[] | null) => void,
  ): void {
    const seeks = missing.map(({ bounds }) => bounds)
    this.#reader.read<readonly (Stored | null)[]>(
      hullOf(seeks),
      (answer) =>
        this.#db.seek(seeks, (error, rows) => {
          const { refused, found } = readStored(rows)
          answer(error ?? refused, found)
        }),
      (error, found) => {
        if (error !== null) this.#refused('a read of the state database', error, seeks)
        done(error === null ? found : null)
      },
    )
  }

  /**
   * A page read by `start`, which includes everything written before the call. Null: it is damaged. `Rest`: the type
   * that describes what follows.
   *
   * If a damaged table was repaired, the page is read once more. Then it looks complete but may lack records, and
   * nobody knows of that gap yet: an older value or a deleted one could be returned.
   */
  #read<T, Rest>(
    what: string,
    bounds: KeyBounds,
    start: (answer: (error: Error | null, found: readonly T[], rest: Rest) => void) => void,
    done: (found: readonly T[] | null, rest: Rest) => void,
  ): void {
    const known = this.#gaps.countIn(bounds)
    this.#queue.afterWritten(() =>
      this.#reader.read<{ readonly rows: readonly T[]; readonly rest: Rest }>(
        bounds,
        (answer) => start((error, rows, rest) => answer(error, { rows, rest })),
        (error, { rows, rest }) => {
          if (error !== null) this.#refused(what, error, [bounds])
          const isWhole = error === null && this.#gaps.countIn(bounds) <= known
          done(isWhole ? rows : null, rest)
        },
      ),
    )
  }

  /** Damaged data is fetched from other replicas. An unknown format or a failing database ends the process. */
  #refused(what: string, error: Error, bounds: readonly KeyBounds[]): void {
    if (!(error instanceof CorruptionError)) return this.#fail(`${what} failed`, error)
    const places = error.key === null ? bounds : [onlyKey(error.key)]
    const damages = places.map(({ gte, lt }) =>
      corruptionFromGap({ from: gte, to: lt, upTo: this.#newest }, `${what}: ${error.message}`, this.#written),
    )
    this.#damage.report(damages.reduce(mergeCorruption))
  }

  get #written(): StateExtent {
    return { highestStorage: Number.POSITIVE_INFINITY, newestVersion: this.#newest, changeLogs: this.#damage.journals }
  }

  #fail(what: string, error: Error): never {
    const reason = `${what}: ${error.name}: ${error.message}`
    this.#logger.log('error', reason)
    return this.#fatal(reason, error)
  }
}
