/**
 * The file format of backup chunks. A chunk is two Brotli-compressed files: one with the key, version, codec, size and
 * deadline of each record, and one with the values. This lets an incremental backup read only the keys of earlier ones.
 */
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import type { Key, Version } from '../../common/base/ids.js'
import { codecNumber, storedCodecOf } from '../../common/protocol/codecs.js'
import { ByteReader, ByteWriter } from '../../common/protocol/log/bytes.js'
import type { StateRecord } from '../../store/kv/types.js'
import { recordDigest } from '../../store/storage/codec/digest.js'

/** Takes the place of the codec number in the record of a deleted key. */
const TOMBSTONE = 0xff
/** Added to the codec number of a record with a deadline. */
const EXPIRES = 0x80
const BROTLI_OPTIONS = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 }, chunkSize: 128 * 1024 }
/** The digests of records are added modulo this number, which keeps the sum a safe integer. */
const DIGEST_MODULUS = 2 ** 48

export type Column = 'keys' | 'values'

/** A record without its value. `size` is null for a tombstone. */
export interface RecordHeader extends Omit<StateRecord, 'value'> {
  readonly size: number | null
}

export function encodeChunk(records: readonly StateRecord[]): Record<Column, Uint8Array> {
  const keys = new ByteWriter()
  for (const { key, version, codec, value, expiresAt } of records) {
    keys.binary(key)
    keys.uint56(version)
    keys.uint8(value === null ? TOMBSTONE : codecNumber(codec) | (expiresAt === undefined ? 0 : EXPIRES))
    if (value !== null) keys.varint(value.length)
    if (expiresAt !== undefined) keys.uint56(expiresAt)
  }
  const values = Buffer.concat(records.flatMap(({ value }) => (value === null ? [] : [value])))
  return { keys: brotliCompressSync(keys.view(), BROTLI_OPTIONS), values: brotliCompressSync(values, BROTLI_OPTIONS) }
}

export function decodeHeaders(keys: Uint8Array): RecordHeader[] {
  const reader = new ByteReader(brotliDecompressSync(keys, BROTLI_OPTIONS))
  const headers: RecordHeader[] = []
  while (reader.remaining > 0) {
    const [key, version, tag] = [reader.binary() as Key, reader.uint56() as Version, reader.uint8()]
    if (tag === TOMBSTONE) headers.push({ key, version, codec: 'bytes', size: null })
    else {
      const size = reader.varint()
      const expiresAt = (tag & EXPIRES) === 0 ? undefined : reader.uint56()
      headers.push({ key, version, codec: storedCodecOf(tag & ~EXPIRES), size, expiresAt })
    }
  }
  return headers
}

export function decodeRecords(headers: readonly RecordHeader[], values: Uint8Array): StateRecord[] {
  const reader = new ByteReader(brotliDecompressSync(values, BROTLI_OPTIONS))
  return headers.map(({ key, version, codec, size, expiresAt }) => ({
    key,
    version,
    codec,
    value: size === null ? null : reader.bytesView(size),
    expiresAt,
  }))
}

/** The count, size and digest of a set of records, independent of their order. */
export interface RecordSummary {
  rows: number
  /** Total size of the keys and values. */
  bytes: number
  digest: number
}

export function emptySummary(): RecordSummary {
  return { rows: 0, bytes: 0, digest: 0 }
}

export function summarizeRecord(record: StateRecord): RecordSummary {
  return { rows: 1, bytes: record.key.length + (record.value?.length ?? 0), digest: recordDigest(record) }
}

export function addToSummary(sum: RecordSummary, { rows, bytes, digest }: RecordSummary): RecordSummary {
  sum.rows += rows
  sum.bytes += bytes
  sum.digest = (sum.digest + digest) % DIGEST_MODULUS
  return sum
}

export function subtractFromSummary(sum: RecordSummary, { rows, bytes, digest }: RecordSummary): void {
  addToSummary(sum, { rows: -rows, bytes: -bytes, digest: DIGEST_MODULUS - digest })
}
