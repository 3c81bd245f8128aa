import { anyOf, type Check, exactly, isCount, listOf, objectOf } from '../base/checks.js'
import type { Span } from '../base/descriptor.js'
import { limits } from '../base/limits.js'
import type { RecoveryCommand, RecoveryRecord } from '../base/recovery.js'
import { isValid } from '../base/span.js'
import type { Operation } from './operation.js'
import { show } from './wire/descriptors.js'
import { type Reader, WireError } from './wire/reader.js'
import { bytes } from './wire/writer.js'

/**
 * An order to one node, during the recovery from a lost majority. The reply says only that it was accepted: the node
 * refuses the next one until it is done, and its survey shows the effect.
 */
export interface RecoverBody {
  readonly kind: 'recover'
  readonly order: RecoveryCommand
}

export interface RecoverReplyBody {
  readonly kind: 'recovering'
  /** Empty unless the order asks for a survey. */
  readonly page: string
}

const JSON_TEXT = bytes(1)

export const recover: Operation<RecoverBody, RecoverReplyBody> = {
  tags: { request: bytes(22), reply: bytes(22) },
  type: 'inquiry',
  replyKind: 'recovering',
  keysOf: () => [],
  bytesOf: ({ order }) => JSON.stringify(order).length,
  check() {},
  writeRequest: (writer, { order }) => writer.utf8(JSON_TEXT, JSON.stringify(order)),
  readRequest: (reader) => ({ kind: 'recover', order: parse(readText(reader), isOrder, 'order') as RecoveryCommand }),
  bytesOfReply: ({ page }) => page.length,
  writeReply: (writer, { page }) => writer.utf8(JSON_TEXT, page),
  readReply: (reader) => ({ kind: 'recovering', page: readText(reader) }),
}

/** @throws WireError */
export function parseRecord(text: string): RecoveryRecord {
  return parse(text, isRecord, 'record') as RecoveryRecord
}

function readText(reader: Reader): string {
  let text = ''
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === JSON_TEXT) text = reader.utf8()
    else reader.skip()
  }
  return text
}

function parse(text: string, isExpected: Check, what: string): unknown {
  try {
    const value: unknown = JSON.parse(text)
    if (isExpected(value)) return value
  } catch {
    // The same error as for any other text.
  }
  throw new WireError(`expected a recovery ${what} as JSON, got ${show(text)}`)
}

const isId: Check = (value) => isCount(value) && value !== 0 && (value as number) < 2 ** 31
const isKey: Check = (value) =>
  typeof value === 'string' && value.length <= 2 * limits.keyBytesMax && !/[\u0100-\uffff]/.test(value)
const hasBounds = objectOf({ start: isKey, end: anyOf(isKey, exactly(null)) })
const isSpan: Check = (value) => hasBounds(value) && isValid(value as Span)
const isSource = objectOf({ range: isId, replica: isId, replayLimit: objectOf({ index: isCount, term: isCount }) })

const isRecord = objectOf({
  atMs: isCount,
  lost: listOf(objectOf({ node: isId, rejoins: listOf(isCount) })),
  losses: listOf(objectOf({ span: isSpan, after: isCount })),
})

const isStep = anyOf(
  objectOf({ kind: anyOf(exactly('replay'), exactly('discard')), source: isSource }),
  objectOf({ kind: exactly('forceQuorum'), source: anyOf(isSource, exactly(null)), spans: listOf(isSpan) }),
)

const isOrder = anyOf(
  objectOf({ kind: exactly('inventory'), reader: isCount, offset: isCount }),
  objectOf({ kind: exactly('record'), record: isRecord }),
  objectOf({
    kind: exactly('steps'),
    steps: listOf(isStep),
    next: objectOf({ node: isId, range: isId, generation: isId, metaReplica: isId }),
  }),
)
