import { crc32 } from 'node:zlib'
import { codecNumber } from '../../../common/protocol/codecs.js'
import { ByteWriter } from '../../../common/protocol/log/bytes.js'
import type { StateRecord } from '../../kv/types.js'

const TOMBSTONE = 0xff

const writer = new ByteWriter()

/**
 * An unsigned 32-bit hash of key, version, codec and value. It does not depend on the storage id, so it is the same on
 * every node. The sum over all records of a range shows whether two replicas have the same state at an index.
 */
export function recordDigest(record: StateRecord): number {
  writer.reset()
  writer.uint56(record.version)
  writer.uint8(record.value === null ? TOMBSTONE : codecNumber(record.codec))
  writer.binary(record.key)
  const start = crc32(writer.view())
  return record.value === null ? start : crc32(record.value, start)
}
