import { decodeValue, encodeLargeValue } from '../../client/data/values.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key } from '../../common/base/ids.js'
import { contains, isBefore, mergeSpans } from '../../common/base/span.js'
import type { Row } from '../../common/protocol/rows.js'
import type { StateRecord } from '../../store/kv/types.js'
import { type ScratchDatabase, withScratchDatabase } from '../../store/storage/leveldb/scratch.js'
import type { RestoreStep } from './catalog.js'
import type { BackupRepository } from './repository.js'
import { recordsOf } from './restore.js'
import type { KeySpan } from './source.js'

/** Each record may replace one of the largest size, which has to be read first. */
const BATCH_RECORDS = 64

/**
 * Some spans of a backup, as of one version. The chunks of a continuous backup overlap and are not sorted, so the newest
 * record of each key is collected on disk. Memory holds only the chunks that are being read.
 */
export class BackupExtract {
  readonly #repository: BackupRepository
  readonly #steps: readonly RestoreStep[]
  readonly #scratch: ScratchDatabase

  private constructor(repository: BackupRepository, steps: readonly RestoreStep[], scratch: ScratchDatabase) {
    this.#repository = repository
    this.#steps = steps
    this.#scratch = scratch
  }

  /** Runs `action` with an extract that has no spans yet. */
  static with<T>(
    repository: BackupRepository,
    steps: readonly RestoreStep[],
    action: (extract: BackupExtract) => Promise<T>,
  ): Promise<T> {
    return withScratchDatabase((scratch) => action(new BackupExtract(repository, steps, scratch)))
  }

  /**
   * Adds these spans, in one pass over the chunks that overlap them.
   *
   * @throws HoldfastError `DATA_LOSS` if one of those is corrupt.
   */
  async load(spans: readonly Span[]): Promise<void> {
    if (spans.length === 0) return
    const sorted = mergeSpans(spans)
    for await (const records of recordsOf(this.#repository, this.#steps, sorted)) {
      // Of two puts in one batch, the later one wins.
      const selected = records.filter(({ key }) => isInSpans(sorted, key)).sort((a, b) => a.version - b.version)
      for (let from = 0; from < selected.length; from += BATCH_RECORDS)
        await this.#keepNewest(selected.slice(from, from + BATCH_RECORDS))
    }
  }

  async get(key: Key): Promise<Row | null> {
    const stored = await this.#scratch.get(key)
    const record = stored && decodeRecord(key, stored)
    return record?.value ? { ...record, value: record.value } : null
  }

  /** Yields the loaded rows of a span, in key order. */
  async *scan({ start, end }: KeySpan): AsyncGenerator<Row> {
    for await (const [key, stored] of this.#scratch.iterator({ gte: start, lt: end })) {
      const record = decodeRecord(key as Key, stored)
      if (record.value !== null) yield { ...record, value: record.value }
    }
  }

  async #keepNewest(records: readonly StateRecord[]): Promise<void> {
    const stored = await this.#scratch.getMany(records.map(({ key }) => key))
    const newer = records.filter(
      ({ key, version }, at) => !stored[at] || decodeRecord(key, stored[at]).version < version,
    )
    await this.#scratch.batch(newer.map((record) => ({ type: 'put', key: record.key, value: encodeRecord(record) })))
  }
}

function encodeRecord({ version, codec, value, expiresAt }: StateRecord): Uint8Array {
  return encodeLargeValue({ version, codec, value, ...(expiresAt !== undefined && { expiresAt }) }, 'msgpack')
}

function decodeRecord(key: Key, stored: Uint8Array): StateRecord {
  return { ...(decodeValue(stored, 'msgpack') as StateRecord), key }
}

/** Searches spans that are sorted and disjoint. */
function isInSpans(spans: readonly Span[], key: Key): boolean {
  let low = 0
  let high = spans.length - 1
  while (low < high) {
    const middle = (low + high) >> 1
    if (isBefore(key, spans[middle]!.end)) high = middle
    else low = middle + 1
  }
  return contains(spans[low]!, key)
}
