import type { Key } from '../base/ids.js'
import { POLICY_KEY } from '../base/keyspace.js'
import { limits as defaultLimits } from '../base/limits.js'
import { chargedBytes, describeExcess } from './batch-size.js'
import { checkWritable, invalid, tooLarge } from './checks.js'
import {
  bytesOfCondition,
  type Condition,
  checkCondition,
  decodeLogCondition,
  encodeLogCondition,
  readCondition,
  writeCondition,
} from './conditions.js'
import * as proto from './generated/holdfast.js'
import type { ByteReader, ByteWriter } from './log/bytes.js'
import { UnknownFormatError } from './log/errors.js'
import { decodeLogPart, encodeLogPart } from './log/transactions.js'
import type { CheckContext, Operation } from './operation.js'
import { checkOrigin, type RequestOrigin, readOrigin, writeOrigin } from './origin.js'
import {
  bytesOfPart,
  checkParticipants,
  checkTransactionId,
  checkTransactionKey,
  type TransactionPart,
} from './transactions.js'
import {
  decodeLogWrite,
  encodeLogWrite,
  readMutation,
  readResults,
  type Write,
  type WriteResults,
  writeKind,
  writeMutation,
  writeResults,
} from './writes.js'

/** An atomic batch: if every condition holds, all writes are applied by one command, else none. */
export interface WriteBody {
  readonly kind: 'write'
  /** The client session and sequence number by which retries are deduplicated, or null if they are not. */
  readonly origin: RequestOrigin | null
  /** Ordering constraints, or undefined if no earlier write of the session affects this one. */
  readonly order?: WriteOrder | undefined
  readonly conditions: readonly Condition[]
  readonly writes: readonly Write[]
  /** Whether a failed condition reports the current value as well as the version. */
  readonly returnCurrent: boolean
  readonly transaction?: TransactionPart | undefined
}

/**
 * Keeps a client's pipelined writes to a key in order, even if some are delayed or retried. It lists, by sequence
 * number, the session's earlier writes to the same keys whose outcome the client does not know yet.
 */
export interface WriteOrder {
  /**
   * The sequences that must be executed first. Until they are, this write is rejected with OUT_OF_ORDER and the client
   * retries it.
   */
  readonly after: readonly number[]
  /**
   * The sequences that the client has stopped waiting for. Any of them not executed before this write will never be
   * executed.
   */
  readonly abandoned: readonly number[]
}

export interface WriteReplyBody extends WriteResults {
  readonly kind: 'written'
}

const WRITE = proto.Request_WriteTags

/** Allows for all writes that one client may have in flight, and as many abandoned ones. */
const SEQUENCES_MAX = 2 * defaultLimits.clientRequestsInFlightMax

/** Every replica repeats a transaction's scans before it applies the next entry. */
export const SCANNED_ROWS_MAX = 10_000
/** A scan has a condition for each page, and every replica reads from its disk to check it. */
const SPAN_CONDITIONS_MAX = 2 * defaultLimits.batchOperationsMax
/** How far a transaction's anchor and participants may take a request beyond the size of a batch. */
const PART_BYTES_MAX = 16 * 1024

export const write: Operation<WriteBody, WriteReplyBody> = {
  tags: { request: proto.RequestTags.write, reply: proto.ReplyTags.written },
  type: 'mutation',
  replyKind: 'written',
  /** A retry goes to the range of the first key, even if a split has separated the keys since. */
  keysOf({ writes, conditions }) {
    const keys: Key[] = []
    for (const { key } of writes) keys.push(key)
    for (const { key } of conditions) keys.push(key)
    return keys
  },
  bytesOf({ writes, conditions, order, transaction }) {
    let sum = order === undefined ? 0 : 8 * (order.after.length + order.abandoned.length)
    for (const each of writes) sum += each.key.length + writeKind(each).bytesOf(each)
    for (const condition of conditions) sum += bytesOfCondition(condition)
    return transaction === undefined ? sum : sum + bytesOfPart(transaction)
  },
  check(body, context) {
    checkOrigin(body.origin)
    checkOrder(body)
    checkOperations(body, context)
    checkPart(body, context)
  },
  writeRequest(writer, { origin, order, conditions, writes, returnCurrent, transaction }) {
    writeOrigin(writer, WRITE.origin, origin)
    for (const condition of conditions) writeCondition(writer, WRITE.conditions, condition)
    for (const each of writes) writeMutation(writer, WRITE.writes, each)
    writer.flag(WRITE.returnCurrent, returnCurrent)
    if (transaction !== undefined) writer.message(WRITE.transaction, proto.TransactionPart, transaction)
    if (order === undefined) return
    for (const sequence of order.after) writer.optionalUint(WRITE.after, sequence)
    for (const sequence of order.abandoned) writer.optionalUint(WRITE.abandoned, sequence)
  },
  readRequest(reader) {
    let origin: RequestOrigin | null = null
    const conditions: Condition[] = []
    const writes: Write[] = []
    let returnCurrent = false
    let transaction: TransactionPart | undefined
    let order: { after: number[]; abandoned: number[] } | undefined
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === WRITE.origin) origin = readOrigin(reader)
      else if (tag === WRITE.conditions) conditions.push(readCondition(reader))
      else if (tag === WRITE.writes) writes.push(readMutation(reader))
      else if (tag === WRITE.returnCurrent) returnCurrent = reader.flag()
      else if (tag === WRITE.transaction) transaction = reader.message(proto.TransactionPart)
      else if (tag === WRITE.after || tag === WRITE.abandoned) {
        order ??= { after: [], abandoned: [] }
        order[tag === WRITE.after ? 'after' : 'abandoned'].push(reader.uint())
      } else reader.skip()
    }
    return { kind: 'write', origin, order, conditions, writes, returnCurrent, transaction }
  },
  bytesOfReply: () => 8,
  writeReply: (writer, results) => writeResults(writer, results),
  readReply: (reader) => ({ kind: 'written', ...readResults(reader) }),
}

/** The key that ties a commit, and with it the whole transaction, to its home range. */
export function anchorOf({ writes, conditions }: Pick<WriteBody, 'writes' | 'conditions'>): Key {
  return (writes[0] ?? conditions[0]!).key
}

/** Whether the write decides a transaction that holds locks in other ranges. */
export function isCommit({ transaction }: Pick<WriteBody, 'transaction'>): boolean {
  return transaction !== undefined && transaction.participants.length > 0
}

/** The flags in the first byte of a batch in the Raft log. */
const RETURN_CURRENT = 1
const HAS_ORDER = 2
const HAS_TRANSACTION = 8

/**
 * The fields of a batch command in the Raft log, besides those that every command has (origin, version and generation).
 */
type LoggedBatch = Omit<WriteBody, 'kind' | 'origin'>

export function encodeLogBatch(
  log: ByteWriter,
  { order, conditions, writes, returnCurrent, transaction }: LoggedBatch,
): void {
  log.uint8(
    (returnCurrent ? RETURN_CURRENT : 0) |
      (order === undefined ? 0 : HAS_ORDER) |
      (transaction === undefined ? 0 : HAS_TRANSACTION),
  )
  if (order !== undefined) {
    encodeLogSequences(log, order.after)
    encodeLogSequences(log, order.abandoned)
  }
  log.varint(conditions.length)
  for (const condition of conditions) encodeLogCondition(log, condition)
  log.varint(writes.length)
  for (const each of writes) encodeLogWrite(log, each)
  if (transaction !== undefined) encodeLogPart(log, transaction)
}

export function decodeLogBatch(log: ByteReader): LoggedBatch {
  const bits = log.uint8()
  if ((bits & ~(RETURN_CURRENT | HAS_ORDER | HAS_TRANSACTION)) !== 0)
    throw new UnknownFormatError(`a batch with bits 0x${bits.toString(16)}`)
  const order =
    (bits & HAS_ORDER) === 0 ? undefined : { after: decodeLogSequences(log), abandoned: decodeLogSequences(log) }
  const conditions: Condition[] = []
  for (let left = log.count(); left > 0; left--) conditions.push(decodeLogCondition(log))
  const writes: Write[] = []
  for (let left = log.count(); left > 0; left--) writes.push(decodeLogWrite(log))
  const transaction = (bits & HAS_TRANSACTION) === 0 ? undefined : decodeLogPart(log)
  return { order, conditions, writes, transaction, returnCurrent: (bits & RETURN_CURRENT) !== 0 }
}

function encodeLogSequences(log: ByteWriter, sequences: readonly number[]): void {
  log.varint(sequences.length)
  for (const sequence of sequences) log.varint(sequence)
}

function decodeLogSequences(log: ByteReader): number[] {
  const sequences: number[] = []
  for (let left = log.count(); left > 0; left--) sequences.push(log.varint())
  return sequences
}

function checkOrder({ order, origin }: WriteBody): void {
  if (order === undefined) return
  if (origin === null) invalid('a write has ordering constraints, but no origin')
  const count = order.after.length + order.abandoned.length
  if (count > SEQUENCES_MAX) {
    tooLarge(`a write has ${count} ordering constraints, expected at most ${SEQUENCES_MAX}`)
  }
}

function checkPart(body: WriteBody, context: CheckContext): void {
  if (body.transaction === undefined) return
  const { prepare, participants } = body.transaction
  if (prepare === null && participants.length === 0) return
  if (body.origin === null) invalid('a part of a transaction across ranges has no origin')
  if (prepare !== null && participants.length > 0) invalid('a prepare has participants, expected them only in a commit')
  if (prepare !== null) checkTransactionId(prepare)
  checkParticipants(participants, context)
  for (const key of write.keysOf(body)) checkTransactionKey(key)
  const size = write.bytesOf({ ...body, order: undefined })
  const max = context.limits.batchBytesMax + PART_BYTES_MAX
  if (size > max) tooLarge(`a commit has ${size} bytes with the bounds of its parts, expected at most ${max}`)
}

/**
 * The operations that a batch is charged for. Most keys that are written have a condition too, so only the larger of the
 * two numbers counts. Spans do not count, because each split adds one.
 */
export function countOperations({ conditions, writes }: Pick<WriteBody, 'conditions' | 'writes'>): number {
  let keysRead = 0
  for (const { kind } of conditions) if (kind !== 'span') keysRead++
  return Math.max(keysRead, writes.length)
}

function checkSize(body: Pick<WriteBody, 'conditions' | 'writes' | 'transaction'>, { limits }: CheckContext): void {
  const { conditions, writes } = body
  // The size excludes `order`, which the SDK adds later. So a batch that passes this check in the SDK also passes it on
  // the node.
  const bytes = write.bytesOf({ kind: 'write', origin: null, conditions, writes, returnCurrent: false })
  const operations = { count: countOperations(body), bytes }
  if (!limits.exceeds('batchBytesMax', chargedBytes(operations, limits))) return
  const excess = describeExcess(operations, limits)
  if (body.transaction !== undefined) {
    const what = `the ${conditions.length} reads and ${writes.length} writes of a transaction together have`
    tooLarge(`${what} ${excess}; divide it into several`)
  }
  tooLarge(
    `a batch with ${writes.length} writes and ${conditions.length} conditions has ${excess}; divide it into several`,
  )
}

/**
 * Checks the operations of a batch. Separate from `check` because the SDK calls it before the request has an origin.
 */
export function checkOperations(
  body: Pick<WriteBody, 'conditions' | 'writes' | 'transaction'>,
  context: CheckContext,
): void {
  const { conditions, writes } = body
  const { formatKey } = context
  if (conditions.length + writes.length === 0) invalid('a batch has no operations, expected 1 or more')
  let spans = 0
  let rows = 0
  for (const condition of conditions) {
    checkCondition(condition, context)
    if (condition.kind !== 'span') continue
    spans++
    rows += condition.count
  }
  if (spans > SPAN_CONDITIONS_MAX)
    tooLarge(`a transaction has scanned ${spans} pages, expected at most ${SPAN_CONDITIONS_MAX}`)
  if (rows > SCANNED_ROWS_MAX) tooLarge(`a transaction has scanned ${rows} rows, expected at most ${SCANNED_ROWS_MAX}`)
  for (const each of writes) {
    // The key of the users and roles is the one internal key that is written through this API. Permissions restrict it
    // to nodes and root.
    if (each.key !== POLICY_KEY) checkWritable(each.key)
    writeKind(each).check(each, context)
  }
  checkSize(body, context)
  if (writes.length < 2) return
  const seen = new Set<Key>()
  for (const { kind, key } of writes) {
    if (kind === 'expire') invalid(`a batch changes the expiry of ${formatKey(key)}, expected that as its only write`)
    if (seen.has(key)) invalid(`a batch writes the key ${formatKey(key)} twice, expected each key at most once`)
    seen.add(key)
  }
}
