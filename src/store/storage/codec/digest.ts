import { crc32 } from 'node:zlib'
import { codecNumber } from '../../../common/protocol/codecs.js'
import { ByteWriter } from '../../../common/protocol/log/bytes.js'
import type { StateRecord } from '../../kv/types.js'

/** Hashed in place of the codec, so that a tombstone differs from an empty value. */
const TOMBSTONE = 0xff

const writer = new ByteWriter()

/**
 * Returns an unsigned 32-bit hash of all fields of a record. The hash leaves out the node-local
 * LevelDB key prefix, so it is the same on every node. Replicas check that they have the same state by comparing the
 * sums of their records' hashes at the same log index.
 */
export function recordDigest(record: StateRecord): number {
  writer.reset()
  writer.uint56(record.version)
  writer.uint8(record.value === null ? TOMBSTONE : codecNumber(record.codec))
  writer.binary(record.key)
  if (record.expiresAt !== undefined) writer.uint56(record.expiresAt)
  const start = crc32(writer.view())
  return record.value === null ? start : crc32(record.value, start)
}
