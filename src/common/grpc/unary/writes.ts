import type { Version } from '../../base/ids.js'
import { limits } from '../../base/limits.js'
import { type Codec, codecOf } from '../../protocol/codecs.js'
import { Reader, WireError } from '../../protocol/wire/reader.js'
import { bytes, fixed64, varint, type Writer } from '../../protocol/wire/writer.js'
import {
  checkCount,
  checkIf,
  checkKey,
  checkSize,
  EMPTY,
  type If,
  type KeyAsked,
  type Namespace,
  namespaceOf,
  readIf,
  type UnaryCall,
} from './common.js'

export interface PutAsked extends KeyAsked {
  readonly value: Uint8Array
  readonly codec: Codec
  /** null: write unconditionally. */
  readonly condition: If | null
}

/** All writes of a call have the same version. */
export interface Written {
  readonly version: Version
}

const PUT = { namespace: varint(1), key: bytes(2), value: bytes(3), codec: varint(4), if: bytes(5) }
const WRITTEN = { version: fixed64(1) }

export const put: UnaryCall<PutAsked, Written> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    let key = EMPTY
    let value = EMPTY
    let codec = 0
    let condition: If | null = null
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === PUT.namespace) namespace = reader.uint()
      else if (tag === PUT.key) key = reader.copy()
      else if (tag === PUT.value) value = reader.copy()
      else if (tag === PUT.codec) codec = reader.uint()
      else if (tag === PUT.if) condition = readIf(reader)
      else reader.skip()
    }
    return { namespace: namespaceOf(namespace), key, value, codec: codecOf(codec), condition }
  },
  check(asked) {
    checkKey(asked)
    checkSize('the value', asked.value.length, limits.valueBytesMax)
    checkIf(asked.condition)
  },
  write: writeWritten,
}

function writeWritten(writer: Writer, { version }: Written): void {
  writer.fixed(WRITTEN.version, version)
}

export interface DeleteAsked extends KeyAsked {
  readonly condition: If | null
}

export interface DeleteResult {
  readonly version: Version
  /** Whether the key had a value. */
  readonly deleted: boolean
}

const DELETE = { namespace: varint(1), key: bytes(2), if: bytes(3) }
const DELETED = { version: fixed64(1), deleted: varint(2) }

export const deleteCall: UnaryCall<DeleteAsked, DeleteResult> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    let key = EMPTY
    let condition: If | null = null
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === DELETE.namespace) namespace = reader.uint()
      else if (tag === DELETE.key) key = reader.copy()
      else if (tag === DELETE.if) condition = readIf(reader)
      else reader.skip()
    }
    return { namespace: namespaceOf(namespace), key, condition }
  },
  check(asked) {
    checkKey(asked)
    checkIf(asked.condition)
  },
  write(writer, { version, deleted }) {
    writer.fixed(DELETED.version, version)
    writer.flag(DELETED.deleted, deleted)
  },
}

export interface AddAsked extends KeyAsked {
  readonly by: number
  /** The codec of the new value if the key has none yet. */
  readonly codec: Codec
}

export interface AddResult extends Written {
  readonly sum: number
}

const ADD = { namespace: varint(1), key: bytes(2), by: varint(3), codec: varint(4) }
const ADDED = { version: fixed64(1), sum: varint(2) }

export const add: UnaryCall<AddAsked, AddResult> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    let key = EMPTY
    let by = 0
    let codec = 0
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === ADD.namespace) namespace = reader.uint()
      else if (tag === ADD.key) key = reader.copy()
      else if (tag === ADD.by) by = reader.signed()
      else if (tag === ADD.codec) codec = reader.uint()
      else reader.skip()
    }
    return { namespace: namespaceOf(namespace), key, by, codec: codecOfSum(codec) }
  },
  check: checkKey,
  write(writer, { version, sum }) {
    writer.fixed(ADDED.version, version)
    writer.signed(ADDED.sum, sum)
  },
}

export type BatchOperation =
  | { readonly kind: 'put'; readonly key: Uint8Array; readonly value: Uint8Array; readonly codec: Codec }
  | { readonly kind: 'delete'; readonly key: Uint8Array }
  | { readonly kind: 'check'; readonly key: Uint8Array; readonly condition: If }
  | { readonly kind: 'add'; readonly key: Uint8Array; readonly by: number; readonly codec: Codec }

export interface BatchAsked {
  readonly namespace: Namespace
  readonly operations: readonly BatchOperation[]
}

const BATCH = { namespace: varint(1), operations: bytes(2) }
const OPERATION = { put: bytes(1), delete: bytes(2), check: bytes(3), add: bytes(4) }
const ADD_OPERATION = { key: bytes(1), by: varint(2), codec: varint(3) }
const BATCH_RESULT = { sums: varint(2) }
const PUT_OPERATION = { key: bytes(1), value: bytes(2), codec: varint(3) }
const CHECK = { key: bytes(1), if: bytes(2) }

export interface BatchResult extends Written {
  /** The new value of each addition, in order. */
  readonly sums: readonly number[]
}

export const batch: UnaryCall<BatchAsked, BatchResult> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    const operations: BatchOperation[] = []
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === BATCH.namespace) namespace = reader.uint()
      else if (tag === BATCH.operations) operations.push(readOperation(reader))
      else reader.skip()
    }
    return { namespace: namespaceOf(namespace), operations }
  },
  check({ operations }) {
    checkCount('operations', operations.length)
    let sum = 0
    for (const operation of operations) {
      checkKey(operation)
      sum += operation.key.length
      if (operation.kind === 'put') {
        checkSize('a value', operation.value.length, limits.valueBytesMax)
        sum += operation.value.length
      } else if (operation.kind === 'check') sum += checkIf(operation.condition)
    }
    checkSize('the batch', sum, limits.batchBytesMax)
  },
  write(writer, result) {
    writeWritten(writer, result)
    for (const sum of result.sums) writer.signed(BATCH_RESULT.sums, sum)
  },
}

function readOperation(reader: Reader): BatchOperation {
  const outer = reader.enter()
  let operation: BatchOperation | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === OPERATION.put) operation = readPut(reader)
    else if (tag === OPERATION.delete) operation = { kind: 'delete', key: reader.copy() }
    else if (tag === OPERATION.check) operation = readCheck(reader)
    else if (tag === OPERATION.add) operation = readAdd(reader)
    else reader.skip()
  }
  reader.leave(outer)
  if (operation === null) throw new WireError('the kind of an operation is missing or not known')
  return operation
}

function readPut(reader: Reader): BatchOperation {
  const outer = reader.enter()
  let key = EMPTY
  let value = EMPTY
  let codec = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === PUT_OPERATION.key) key = reader.copy()
    else if (tag === PUT_OPERATION.value) value = reader.copy()
    else if (tag === PUT_OPERATION.codec) codec = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  return { kind: 'put', key, value, codec: codecOf(codec) }
}

function readCheck(reader: Reader): BatchOperation {
  const outer = reader.enter()
  let key = EMPTY
  let condition: If | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === CHECK.key) key = reader.copy()
    else if (tag === CHECK.if) condition = readIf(reader)
    else reader.skip()
  }
  reader.leave(outer)
  if (condition === null) throw new WireError('a check has no condition')
  return { kind: 'check', key, condition }
}

function readAdd(reader: Reader): BatchOperation {
  const outer = reader.enter()
  let key = EMPTY
  let by = 0
  let codec = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ADD_OPERATION.key) key = reader.copy()
    else if (tag === ADD_OPERATION.by) by = reader.signed()
    else if (tag === ADD_OPERATION.codec) codec = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  return { kind: 'add', key, by, codec: codecOfSum(codec) }
}

/** A request without a codec has 0, which stands for bytes. Integers can't be stored as such, so a counter gets msgpack. */
function codecOfSum(number: number): Codec {
  return number === 0 ? 'msgpack' : codecOf(number)
}
