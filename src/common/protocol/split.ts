import type { Key, RangeId } from '../base/ids.js'
import { checkWritable } from './checks.js'
import type { ByteReader, ByteWriter } from './log/bytes.js'
import type { Operation } from './operation.js'
import { checkOrigin, type Origin, readOrigin, writeOrigin } from './origin.js'
import { idOf } from './wire/descriptors.js'
import { bytes, varint } from './wire/writer.js'

/** Splits a range in two. The node chooses the new range's id. */
export interface SplitBody {
  readonly kind: 'split'
  readonly origin: Origin | null
  /** First key of the new range. */
  readonly at: Key
}

export interface SplitReplyBody {
  readonly kind: 'split'
  readonly child: RangeId
}

const SPLIT = { origin: bytes(1), at: bytes(2) }
const SPLIT_DONE = { child: varint(1) }

export const split: Operation<SplitBody, SplitReplyBody> = {
  tags: { request: bytes(9), reply: bytes(6) },
  type: 'mutation',
  replyKind: 'split',
  keysOf: ({ at }) => [at],
  bytesOf: ({ at }) => at.length,
  check({ origin, at }) {
    checkWritable(at)
    checkOrigin(origin)
  },
  writeRequest(writer, { origin, at }) {
    writeOrigin(writer, SPLIT.origin, origin)
    writer.latin1(SPLIT.at, at)
  },
  readRequest(reader) {
    let origin: Origin | null = null
    let at = ''
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SPLIT.origin) origin = readOrigin(reader)
      else if (tag === SPLIT.at) at = reader.latin1()
      else reader.skip()
    }
    return { kind: 'split', origin, at: at as Key }
  },
  bytesOfReply: () => 8,
  writeReply: (writer, { child }) => writer.uint(SPLIT_DONE.child, child),
  readReply(reader) {
    let child = 0
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SPLIT_DONE.child) child = reader.uint()
      else reader.skip()
    }
    return { kind: 'split', child: idOf<RangeId>(child, 'range id') }
  },
}

/**
 * The part of a split that is specific to it in the Raft log. Origin, version and generation are stored for every
 * command.
 */
interface LoggedSplit {
  readonly at: Key
  readonly child: RangeId
}

export function encodeLogSplit(log: ByteWriter, { at, child }: LoggedSplit): void {
  log.binary(at)
  log.varint(child)
}

export function decodeLogSplit(log: ByteReader): LoggedSplit {
  return { at: log.binary() as Key, child: log.varint() as RangeId }
}
