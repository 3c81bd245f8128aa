import type { Key, Version } from '../base/ids.js'
import { checkCount, checkSpan, invalid } from './checks.js'
import { type Codec, codecNumber, codecOf } from './codecs.js'
import type { Operation } from './operation.js'
import type { Reader } from './wire/reader.js'
import { bytes, fixed64, varint, type Writer } from './wire/writer.js'

/** Requests the changes of a span with versions above `after`, from any replica of one range. */
export interface ChangesBody {
  readonly kind: 'changes'
  readonly start: Key
  readonly end: Key | null
  readonly after: Version
  /** The size limit of the page, as counted by `bytesOfChange`. A single larger command is still returned whole. */
  readonly bytesMax: number
  /** How long the replica may wait for a change before it returns an empty page. */
  readonly waitMs: number
  /** Whether to return the changes with empty values. */
  readonly keysOnly: boolean
}

/** One put or delete, as delivered to watchers. */
export interface StoredChange {
  readonly key: Key
  readonly version: Version
  readonly codec: Codec
  /** The new value, or null if the key was deleted. */
  readonly value: Uint8Array | null
}

/**
 * All changes with versions above `after` and up to the version of the reply, in ascending order. The version of the
 * reply is never below `after`.
 */
export interface ChangesReplyBody {
  readonly kind: 'changed'
  readonly changes: readonly StoredChange[]
  /**
   * The version of the range split at `start`, or LAST_VERSION if the replica knows of no such split. Commands up to
   * this version may also have written keys below `start`.
   */
  readonly splitVersion: Version
}

/** Estimated memory of a change besides its key and value. */
const CHANGE_OVERHEAD_BYTES = 128

export function bytesOfChange({ key, value }: StoredChange): number {
  return CHANGE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}

export function bytesOfChanges(all: readonly StoredChange[]): number {
  return all.reduce((sum, change) => sum + bytesOfChange(change), 0)
}

const CHANGES = {
  start: bytes(1),
  end: bytes(2),
  after: fixed64(3),
  bytesMax: varint(4),
  waitMs: varint(5),
  keysOnly: varint(6),
}
const CHANGED = { changes: bytes(1), splitVersion: fixed64(2) }
const CHANGE = { key: bytes(1), version: fixed64(2), codec: varint(3), value: bytes(4), deleted: varint(5) }
const EMPTY = new Uint8Array(0)

export const changes: Operation<ChangesBody, ChangesReplyBody> = {
  tags: { request: bytes(13), reply: bytes(11) },
  type: 'read',
  replyKind: 'changed',
  keysOf: ({ start }) => [start],
  bytesOf: ({ start, end }) => start.length + (end?.length ?? 0),
  check(asked, { limits, show }) {
    checkSpan(asked, show)
    checkCount('bytesMax', asked.bytesMax, limits.changesBytesMax)
    if (asked.waitMs > limits.changesWaitMs)
      invalid(`waitMs is ${asked.waitMs}, expected at most ${limits.changesWaitMs}`)
  },
  writeRequest(writer, asked) {
    writer.latin1(CHANGES.start, asked.start)
    if (asked.end !== null) writer.latin1(CHANGES.end, asked.end)
    writer.fixed(CHANGES.after, asked.after)
    writer.uint(CHANGES.bytesMax, asked.bytesMax)
    writer.uint(CHANGES.waitMs, asked.waitMs)
    writer.flag(CHANGES.keysOnly, asked.keysOnly)
  },
  readRequest(reader) {
    const asked = {
      kind: 'changes' as const,
      start: '' as Key,
      end: null as Key | null,
      after: 0 as Version,
      bytesMax: 0,
      waitMs: 0,
      keysOnly: false,
    }
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === CHANGES.start) asked.start = reader.latin1() as Key
      else if (tag === CHANGES.end) asked.end = reader.latin1() as Key
      else if (tag === CHANGES.after) asked.after = reader.fixed() as Version
      else if (tag === CHANGES.bytesMax) asked.bytesMax = reader.uint()
      else if (tag === CHANGES.waitMs) asked.waitMs = reader.uint()
      else if (tag === CHANGES.keysOnly) asked.keysOnly = reader.flag()
      else reader.skip()
    }
    return asked
  },
  bytesOfReply: (answer) => bytesOfChanges(answer.changes),
  writeReply(writer, answer) {
    for (const change of answer.changes) writeChange(writer, CHANGED.changes, change)
    writer.fixed(CHANGED.splitVersion, answer.splitVersion)
  },
  readReply(reader) {
    const answer = { kind: 'changed' as const, changes: [] as StoredChange[], splitVersion: 0 as Version }
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === CHANGED.changes) answer.changes.push(readChange(reader))
      else if (tag === CHANGED.splitVersion) answer.splitVersion = reader.fixed() as Version
      else reader.skip()
    }
    return answer
  },
}

/** Encodes the protobuf message Change. */
export function writeChange(writer: Writer, tag: number, { key, version, codec, value }: StoredChange): void {
  writer.open(tag, key.length + (value?.length ?? 0) + 16)
  writer.latin1(CHANGE.key, key)
  writer.fixed(CHANGE.version, version)
  writer.uint(CHANGE.codec, codecNumber(codec))
  if (value === null) writer.flag(CHANGE.deleted, true)
  else writer.bytes(CHANGE.value, value)
  writer.close()
}

function readChange(reader: Reader): StoredChange {
  const outer = reader.enter()
  let key = '' as Key
  let version = 0 as Version
  let codec = 0
  let value: Uint8Array = EMPTY
  let isDeleted = false
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === CHANGE.key) key = reader.latin1() as Key
    else if (tag === CHANGE.version) version = reader.fixed() as Version
    else if (tag === CHANGE.codec) codec = reader.uint()
    else if (tag === CHANGE.value) value = reader.copy()
    else if (tag === CHANGE.deleted) isDeleted = reader.flag()
    else reader.skip()
  }
  reader.leave(outer)
  return { key, version, codec: codecOf(codec), value: isDeleted ? null : value }
}
