import { expectArgument, expectNoExtraArguments } from '../../common/base/arguments.js'
import { awaitedLater } from '../../common/base/awaited-later.js'
import type { Key } from '../../common/base/ids.js'
import type { Row } from '../../common/protocol/rows.js'
import { type Entry, entryOf, type RawOptions, valueOfRow } from '../data/entries.js'
import { encodeKey, type KeyInput } from '../data/keys.js'
import { checkOptions, ONE_QUERY } from '../options.js'
import { type FetchRows, type RowScan, rowScanOf, scanEntries, scanEntryPage } from '../scans/scan.js'
import type { SpanOptions } from '../scans/spans.js'
import type { EntryPage, ScanQuery } from '../scans/types.js'
import type { Reader } from './types.js'

/**
 * Validates, encodes and decodes the reads of a snapshot or a transaction. Subclasses supply the stored rows.
 *
 * A conflict rejects all reads of an attempt together, so a callback that starts two and awaits them in turn never
 * reaches the second. That is why each is marked with `awaitedLater`.
 */
export abstract class RowReader implements Reader {
  /** `showsDeadlines` says whether the caller gets to see each row's `expiresAt`. */
  protected abstract getRows(keys: readonly Key[], showsDeadlines: boolean): Promise<readonly (Row | null)[]>
  protected abstract scanRows(scan: RowScan): AsyncIterable<readonly Row[]>
  protected abstract countRows(scan: RowScan): Promise<number>

  get<T>(key: KeyInput, options: RawOptions = {}): Promise<T | undefined> {
    return awaitedLater(this.#rows([key], options).then(([row]) => valueOfRow(row!, options) as T | undefined))
  }

  getEntry<T>(key: KeyInput, options: RawOptions = {}): Promise<Entry<T> | undefined> {
    const rows = this.#rows([key], options, { showsDeadlines: true })
    return awaitedLater(rows.then(([row]) => (row ? entryOf<T>(row, options) : undefined)))
  }

  getMany<T>(keys: readonly KeyInput[], options: RawOptions = {}): Promise<(T | undefined)[]> {
    const decode = (row: Row | null) => valueOfRow(row, options) as T | undefined
    return awaitedLater(this.#rows(keys, options).then((rows) => rows.map(decode)))
  }

  scan<T>(query: ScanQuery = {}, ...extra: unknown[]): AsyncIterable<Entry<T>> {
    return scanEntries(query, () => this.#openScan(query, extra))
  }

  scanPage<T>(query: ScanQuery = {}, ...extra: unknown[]): Promise<EntryPage<T>> {
    const read = async () => scanEntryPage<T>(query, this.#openScan(query, extra))
    return awaitedLater(read())
  }

  count(span: SpanOptions = {}, ...extra: unknown[]): Promise<number> {
    const read = async () => {
      expectNoExtraArguments('count', extra, 'it takes one span, and no options')
      checkOptions('a span', span)
      return this.countRows(rowScanOf({ ...span, keysOnly: true }))
    }
    return awaitedLater(read())
  }

  async #rows(
    keys: readonly KeyInput[],
    options: RawOptions,
    { showsDeadlines = false } = {},
  ): Promise<readonly (Row | null)[]> {
    expectArgument('keys', keys, 'an array')
    checkOptions('a get in a transaction or snapshot', options)
    return this.getRows(keys.map(encodeKey), showsDeadlines)
  }

  #openScan(query: ScanQuery, extra: readonly unknown[]): FetchRows {
    expectNoExtraArguments('scan', extra, ONE_QUERY)
    checkOptions('a scan in a transaction or snapshot', query)
    return (scan) => this.scanRows(scan)
  }
}
