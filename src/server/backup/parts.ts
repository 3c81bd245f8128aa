/**
 * The records of a layer are in parts, each two files of Brotli. One has key, version, codec and size of each record, the
 * other the values: so an incremental backup reads only the keys of those before it.
 */
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import type { Key, Version } from '../../common/base/ids.js'
import type { StateRecord } from '../../store/kv/types.js'
import { codecNumber, storedCodecOf } from '../../common/protocol/codecs.js'
import { ByteReader, ByteWriter } from '../../common/protocol/log/bytes.js'
import { recordDigest } from '../../store/storage/codec/digest.js'

const TOMBSTONE = 0xff
const FAST = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 }, chunkSize: 128 * 1024 }
const MODULUS = 2 ** 48

export type Column = 'keys' | 'values'

/** A record without its value. `size` null: the key was deleted. */
export interface Head extends Omit<StateRecord, 'value'> {
  readonly size: number | null
}

export function encodePart(records: readonly StateRecord[]): Record<Column, Uint8Array> {
  const keys = new ByteWriter()
  for (const { key, version, codec, value } of records) {
    keys.binary(key)
    keys.uint56(version)
    keys.uint8(value === null ? TOMBSTONE : codecNumber(codec))
    if (value !== null) keys.varint(value.length)
  }
  const values = Buffer.concat(records.flatMap(({ value }) => (value === null ? [] : [value])))
  return { keys: brotliCompressSync(keys.view(), FAST), values: brotliCompressSync(values, FAST) }
}

export function decodeHeads(keys: Uint8Array): Head[] {
  const reader = new ByteReader(brotliDecompressSync(keys, FAST))
  const heads: Head[] = []
  while (reader.remaining > 0) {
    const [key, version, tag] = [reader.binary() as Key, reader.uint56() as Version, reader.uint8()]
    if (tag === TOMBSTONE) heads.push({ key, version, codec: 'bytes', size: null })
    else heads.push({ key, version, codec: storedCodecOf(tag), size: reader.varint() })
  }
  return heads
}

export function decodeRecords(heads: readonly Head[], values: Uint8Array): StateRecord[] {
  const reader = new ByteReader(brotliDecompressSync(values, FAST))
  return heads.map(({ key, version, codec, size }) => ({
    key,
    version,
    codec,
    value: size === null ? null : reader.bytesView(size),
  }))
}

/** A summary of records that does not depend on their order. */
export interface Tally {
  rows: number
  /** Of keys and values. */
  bytes: number
  digest: number
}

export function emptyTally(): Tally {
  return { rows: 0, bytes: 0, digest: 0 }
}

export function tallyOf(record: StateRecord): Tally {
  return { rows: 1, bytes: record.key.length + (record.value?.length ?? 0), digest: recordDigest(record) }
}

export function addTo(sum: Tally, { rows, bytes, digest }: Tally): Tally {
  sum.rows += rows
  sum.bytes += bytes
  sum.digest = (sum.digest + digest) % MODULUS
  return sum
}
