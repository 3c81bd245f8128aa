import type { Span } from '../base/descriptor.js'
import type { Key, Version } from '../base/ids.js'
import { keySpan } from '../base/span.js'
import { checkKey, checkSpan, checkValue } from './checks.js'
import { type Codec, codecNumber, storedCodecOf } from './codecs.js'
import * as proto from './generated/holdfast.js'
import type { ByteReader, ByteWriter } from './log/bytes.js'
import { UnknownFormatError } from './log/errors.js'
import { decodeLogSpanEnd, encodeLogSpanEnd } from './log/transactions.js'
import type { CheckContext } from './operation.js'
import { type Reader, WireError } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/** A precondition on one key or span. If one does not hold, nothing is written. */
export type Condition =
  | { readonly kind: 'version'; readonly key: Key; readonly version: Version }
  | { readonly kind: 'absent'; readonly key: Key }
  | { readonly kind: 'value'; readonly key: Key; readonly codec: Codec; readonly value: Uint8Array }
  | SpanCondition

/**
 * Validates a scan: the span from `key` to `end` has `count` keys, none with a version above `since`. If it does not
 * hold, it is reported with its `key` and version 0.
 */
export interface SpanCondition {
  readonly kind: 'span'
  readonly key: Key
  readonly end: Key | null
  readonly count: number
  readonly since: Version
}

/** The keys on which a condition depends. */
export function spanOfCondition(condition: Condition): Span {
  return condition.kind === 'span' ? { start: condition.key, end: condition.end } : keySpan(condition.key)
}

/** A condition that did not hold, with the key's current state. Version 0 means that the key does not exist. */
export interface FailedCondition {
  readonly key: Key
  readonly version: Version
  /**
   * The current value. It is null if the key does not exist, the value was not requested or would make the reply too
   * large, or the request was a retry: the session table stores outcomes without values.
   */
  readonly value: Uint8Array | null
  readonly codec: Codec
}

const CONDITION = proto.KeyConditionTags

export function bytesOfCondition(condition: Condition): number {
  if (condition.kind === 'span') return condition.key.length + (condition.end?.length ?? 0)
  return condition.key.length + (condition.kind === 'value' ? condition.value.length : 0)
}

export function checkCondition(condition: Condition, context: CheckContext): void {
  if (condition.kind === 'span') checkSpan(spanOfCondition(condition), context.formatKey)
  else checkKey(condition.key)
  if (condition.kind === 'value') checkValue('the value expected of', condition.key, condition.value, context)
}

/** Encodes a condition as protobuf, for the network. The Raft log has its own format: see `encodeLogCondition`. */
export function writeCondition(writer: Writer, tag: number, condition: Condition): void {
  writer.open(tag)
  writer.latin1(CONDITION.key, condition.key)
  if (condition.kind === 'version') writer.optionalFixed(CONDITION.version, condition.version)
  else if (condition.kind === 'absent') writer.flag(CONDITION.absent, true)
  else if (condition.kind === 'span') writer.message(CONDITION.span, proto.SpanCondition, condition)
  else writer.message(CONDITION.value, proto.Value, condition, condition.value.length + 8)
  writer.close()
}

export function readCondition(reader: Reader): Condition {
  const outer = reader.enter()
  let key = '' as Key
  let test:
    | { kind: 'version'; version: Version }
    | { kind: 'absent' }
    | ({ kind: 'value' } & proto.Value)
    | Omit<SpanCondition, 'key'>
    | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === CONDITION.key) key = reader.latin1() as Key
    else if (tag === CONDITION.version) test = { kind: 'version', version: reader.fixed() as Version }
    else if (tag === CONDITION.absent) test = reader.flag() ? { kind: 'absent' } : null
    else if (tag === CONDITION.value) test = { kind: 'value', ...reader.message(proto.Value) }
    else if (tag === CONDITION.span) test = { kind: 'span', ...reader.message(proto.SpanCondition) }
    else reader.skip()
  }
  reader.leave(outer)
  if (test === null) throw new WireError('the kind of a condition is missing or not known')
  return { key, ...test }
}

/** The numbers of the condition kinds in the Raft log. They must never change. */
const LogTag = { version: 0, absent: 1, value: 2, span: 3 } as const

export function encodeLogCondition(writer: ByteWriter, condition: Condition): void {
  writer.uint8(LogTag[condition.kind])
  writer.binary(condition.key)
  if (condition.kind === 'version') writer.uint56(condition.version)
  if (condition.kind === 'value') {
    writer.uint8(codecNumber(condition.codec))
    writer.blob(condition.value)
  }
  if (condition.kind === 'span') {
    encodeLogSpanEnd(writer, spanOfCondition(condition))
    writer.varint(condition.count)
    writer.uint56(condition.since)
  }
}

export function decodeLogCondition(reader: ByteReader): Condition {
  const tag = reader.uint8()
  const key = reader.binary() as Key
  switch (tag) {
    case LogTag.version:
      return { kind: 'version', key, version: reader.uint56() as Version }
    case LogTag.absent:
      return { kind: 'absent', key }
    case LogTag.value:
      return { kind: 'value', key, codec: storedCodecOf(reader.uint8()), value: reader.blobView() }
    case LogTag.span:
      return {
        kind: 'span',
        key,
        end: decodeLogSpanEnd(reader, key),
        count: reader.varint(),
        since: reader.uint56() as Version,
      }
    default:
      throw new UnknownFormatError(`a condition of kind ${tag}`)
  }
}
