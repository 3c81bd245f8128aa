import type { Span } from '../../base/descriptor.js'
import type { Key, SessionId, Version } from '../../base/ids.js'
import { keySpan } from '../../base/span.js'
import type { Priority, TransactionId, TransactionPart } from '../transactions.js'
import type { ByteReader, ByteWriter } from './bytes.js'

// Encodes the fields of transactions for the Raft log and the change log.

/** How a span ends. These numbers are stored on disk and must never change. */
const End = { unbounded: 0, explicit: 1, afterStart: 2 } as const

export function encodeLogSpanEnd(log: ByteWriter, { start, end }: Span): void {
  if (end === null) log.uint8(End.unbounded)
  else if (end === keySpan(start).end) log.uint8(End.afterStart)
  else {
    log.uint8(End.explicit)
    log.binary(end)
  }
}

export function decodeLogSpanEnd(log: ByteReader, start: Key): Key | null {
  const tag = log.uint8()
  if (tag === End.unbounded) return null
  return tag === End.afterStart ? keySpan(start).end : (log.binary() as Key)
}

export function encodeLogSpans(log: ByteWriter, spans: readonly Span[]): void {
  log.varint(spans.length)
  for (const span of spans) {
    log.binary(span.start)
    encodeLogSpanEnd(log, span)
  }
}

export function decodeLogSpans(log: ByteReader): Span[] {
  return Array.from({ length: log.count() }, () => {
    const start = log.binary() as Key
    return { start, end: decodeLogSpanEnd(log, start) }
  })
}

export function encodeLogTransactionId(log: ByteWriter, { session, sequence, firstSent }: TransactionId): void {
  log.binary(session)
  log.varint(sequence)
  log.uint56(firstSent)
}

export function decodeLogTransactionId(log: ByteReader): TransactionId {
  return { session: log.binary() as SessionId, sequence: log.varint(), firstSent: log.uint56() as Version }
}

export function encodeLogPriority(log: ByteWriter, { since, tiebreak, attempt }: Priority): void {
  log.uint56(since)
  log.varint(tiebreak)
  log.varint(attempt)
}

export function decodeLogPriority(log: ByteReader): Priority {
  return { since: log.uint56() as Version, tiebreak: log.varint(), attempt: log.varint() }
}

export function encodeLogOptionalVersion(log: ByteWriter, version: Version | null): void {
  log.uint8(version === null ? 0 : 1)
  if (version !== null) log.uint56(version)
}

export function decodeLogOptionalVersion(log: ByteReader): Version | null {
  return log.uint8() === 0 ? null : (log.uint56() as Version)
}

export function encodeLogPart(log: ByteWriter, { priority, prepare, participants, before }: TransactionPart): void {
  encodeLogPriority(log, priority)
  log.uint8(prepare === null ? 0 : 1)
  if (prepare !== null) {
    encodeLogTransactionId(log, prepare.id)
    log.binary(prepare.anchor)
  }
  encodeLogSpans(log, participants)
  encodeLogOptionalVersion(log, before)
}

export function decodeLogPart(log: ByteReader): TransactionPart {
  return {
    priority: decodeLogPriority(log),
    prepare: log.uint8() === 0 ? null : { id: decodeLogTransactionId(log), anchor: log.binary() as Key },
    participants: decodeLogSpans(log),
    before: decodeLogOptionalVersion(log),
  }
}
