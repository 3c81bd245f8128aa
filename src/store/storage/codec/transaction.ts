import type { Key, Version } from '../../../common/base/ids.js'
import type { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { UnknownFormatError } from '../../../common/protocol/log/errors.js'
import {
  decodeLogPriority,
  decodeLogSpans,
  decodeLogTransactionId,
  encodeLogPriority,
  encodeLogSpans,
  encodeLogTransactionId,
} from '../../../common/protocol/log/transactions.js'
import type { OpenTransaction } from '../../kv/types.js'
import { readStateRecord, writeStateRecord } from './fields.js'

/** These tags are stored on disk and must never change. */
const Kind = { prepared: 1, committed: 2 } as const

export function writeOpenTransaction(writer: ByteWriter, open: OpenTransaction): void {
  writer.uint8(Kind[open.kind])
  encodeLogTransactionId(writer, open.id)
  writer.uint56(open.version)
  writer.binary(open.anchor)
  if (open.kind === 'committed') return encodeLogSpans(writer, open.participants)
  encodeLogPriority(writer, open.priority)
  encodeLogSpans(writer, open.reads)
  writer.varint(open.records.length)
  for (const record of open.records) writeStateRecord(writer, record)
}

/** The result does not reference the reader's bytes. */
export function readOpenTransaction(reader: ByteReader): OpenTransaction {
  const kind = reader.uint8()
  if (kind !== Kind.prepared && kind !== Kind.committed) throw new UnknownFormatError(`a transaction of kind ${kind}`)
  const common = {
    id: decodeLogTransactionId(reader),
    version: reader.uint56() as Version,
    anchor: reader.binary() as Key,
  }
  if (kind === Kind.committed) return { kind: 'committed', ...common, participants: decodeLogSpans(reader) }
  const priority = decodeLogPriority(reader)
  const reads = decodeLogSpans(reader)
  const records = Array.from({ length: reader.count() }, () => {
    const record = readStateRecord(reader)
    return { ...record, value: record.value && new Uint8Array(record.value) }
  })
  return { kind: 'prepared', ...common, priority, reads, records }
}
