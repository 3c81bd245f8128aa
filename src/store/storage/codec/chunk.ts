import { crc32 } from 'node:zlib'
import type { RangeId, Version } from '../../../common/base/ids.js'
import { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateRecord } from '../../kv/types.js'
import { changeLogKey } from '../state/keys.js'
import type { StateChunk } from '../types.js'
import { decodeChangeLogRecord, encodeChangeLogRecord } from './change-log.js'
import { readStateRecord, writeStateRecord } from './fields.js'
import { FORMAT, readFlags, readFormat, writeFlags } from './header.js'

// Layout of a snapshot chunk:
//   format (1 byte), CRC-32 of the rest (4 bytes), flags (see header.ts)
//   record count, then the records (see fields.ts)
//   change log record count, then for each: range id, timestamp, value as stored (see change-log.ts)

const FORMAT_BYTES = 1
const CHECKSUM_BYTES = 4

const writer = new ByteWriter()

/** Encodes a snapshot chunk into a new buffer. */
export function encodeChunk({ records, changeLogs }: StateChunk): Uint8Array {
  writer.reset()
  writer.uint8(FORMAT)
  // A placeholder for the checksum, which is filled in at the end.
  writer.uint32(0)
  writeFlags(writer, 0)
  writer.varint(records.length)
  for (const record of records) writeStateRecord(writer, record)
  writer.varint(changeLogs.length)
  for (const { range, record } of changeLogs) {
    writer.uint56(range)
    writer.uint56(record.timestamp)
    writer.blob(encodeChangeLogRecord(changeLogKey(range, record.timestamp), record))
  }
  writer.patchUint32(FORMAT_BYTES, crc32(writer.view().subarray(FORMAT_BYTES + CHECKSUM_BYTES)))
  return writer.copy()
}

/** Decodes a snapshot chunk. Record values are views of `bytes`. Throws CorruptionError or UnknownFormatError. */
export function decodeChunk(bytes: Uint8Array): StateChunk {
  const reader = new ByteReader(bytes)
  readFormat(reader, 'a snapshot chunk')
  const checksum = reader.uint32()
  if (crc32(bytes.subarray(FORMAT_BYTES + CHECKSUM_BYTES)) !== checksum) {
    throw new CorruptionError('a snapshot chunk has a wrong checksum')
  }
  readFlags(reader, 'a snapshot chunk', 0)
  const records: StateRecord[] = []
  for (let remaining = reader.count(); remaining > 0; remaining--) records.push(readStateRecord(reader))
  const changeLogs: StateChunk['changeLogs'][number][] = []
  for (let remaining = reader.count(); remaining > 0; remaining--) {
    const range = reader.uint56() as RangeId
    const timestamp = reader.uint56() as Version
    const record = decodeChangeLogRecord(changeLogKey(range, timestamp), reader.blobView())
    if (record.timestamp !== timestamp)
      throw new CorruptionError('the timestamp of a change log record does not match its key')
    changeLogs.push({ range, record })
  }
  if (reader.remaining > 0) throw new CorruptionError(`a snapshot chunk has ${reader.remaining} trailing bytes`)
  return { records, changeLogs }
}
