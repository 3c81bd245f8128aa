import type { NodeId, RangeId } from '../../base/ids.js'
import { type NodeStatus, writeStatus } from '../../protocol/status.js'
import { idOf } from '../../protocol/wire/descriptors.js'
import { Reader } from '../../protocol/wire/reader.js'
import { bytes, varint } from '../../protocol/wire/writer.js'
import { checkKey, EMPTY, type KeyAsked, namespaceOf, type UnaryCall } from './common.js'

const SPLIT = { namespace: varint(1), key: bytes(2) }
const SPLIT_RESULT = { range: varint(1) }
const TRANSFER = { range: varint(1), node: varint(2) }
const STATUS_RESULT = { status: bytes(1) }

export const split: UnaryCall<KeyAsked, { readonly range: RangeId }> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    let key = EMPTY
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SPLIT.namespace) namespace = reader.uint()
      else if (tag === SPLIT.key) key = reader.copy()
      else reader.skip()
    }
    return { namespace: namespaceOf(namespace), key }
  },
  check: checkKey,
  write: (writer, { range }) => writer.uint(SPLIT_RESULT.range, range),
}

export interface TransferAsked {
  readonly range: RangeId
  /** The node that is to lead. */
  readonly to: NodeId
}

export const transfer: UnaryCall<TransferAsked, void> = {
  decode(frame) {
    const reader = new Reader(frame)
    let range = 0
    let node = 0
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === TRANSFER.range) range = reader.uint()
      else if (tag === TRANSFER.node) node = reader.uint()
      else reader.skip()
    }
    return { range: idOf<RangeId>(range, 'range id'), to: idOf<NodeId>(node, 'node id') }
  },
  write() {},
}

export const status: UnaryCall<void, NodeStatus> = {
  decode() {},
  write(writer, answer) {
    writer.open(STATUS_RESULT.status)
    writeStatus(writer, answer)
    writer.close()
  },
}
