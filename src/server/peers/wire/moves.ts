import type { Generation, LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { SplitPlace } from '../../../store/kv/types.js'
import { ORDER_KIND, RULE } from '../../../common/protocol/placement.js'
import { readDescriptor, writeDescriptor } from '../../../common/protocol/wire/descriptors.js'
import type { Reader } from '../../../common/protocol/wire/reader.js'
import { type Field, flag, id, nested, optional, repeated, shape, text, uint } from '../../../common/protocol/wire/shape.js'
import type { Writer } from '../../../common/protocol/wire/writer.js'
import type { MoveMessage, RangeStats, RemovedMessage } from '../../../store/replicas/ports.js'
import { MESSAGE } from './peer-tags.js'

type Type = MoveMessage['type']

const range = id<RangeId>('range id')
const replica = id<ReplicaId>('replica id')
const node = id<NodeId>('node id')
const term = uint as Field<Term>
const place = shape<SplitPlace>({ index: [1, uint as Field<LogIndex>], term: [2, term] })
const figures = shape<RangeStats>({
  range: [1, range],
  term: [2, term],
  bytes: [3, optional(uint)],
  load: [4, uint],
  isPinned: [5, flag],
})

const shapes: { readonly [Each in MoveMessage as Each['type']]: Field<Omit<Each, 'type'>> } = {
  survey: shape({ survey: [1, uint], heard: [2, uint] }),
  figures: shape({
    survey: [1, uint],
    domains: [2, repeated(text)],
    capacityBytes: [3, optional(uint)],
    busyPercent: [4, uint],
    isFull: [5, flag],
    hasData: [6, flag],
    ranges: [7, repeated(figures)],
  }),
  order: shape({
    range: [1, range],
    generation: [2, uint as Field<Generation>],
    epoch: [3, uint],
    kind: [4, ORDER_KIND],
    to: [5, optional(node)],
    voters: [6, repeated(node)],
    rule: [7, RULE],
  }),
  pin: shape({ range: [1, range], term: [2, term] }),
  invite: shape({ descriptor: [1, nested(writeDescriptor, readDescriptor)] }),
  willing: shape({ range: [1, range], nonce: [2, uint] }),
  doubt: shape({ range: [1, range], replica: [2, replica] }),
}

/** Its range is in the envelope. */
export const REMOVED = shape<Omit<RemovedMessage, 'type' | 'range'>>({
  replica: [1, replica],
  committed: [2, repeated(place)],
})

export const MOVE_TYPES = Object.keys(shapes) as Type[]

export function writeMove(writer: Writer, message: MoveMessage): void {
  const field: Field<object> = shapes[message.type]
  field.write(writer, MESSAGE[message.type], message)
}

/** Null: it is another kind of message, and nothing was read. */
export function readMove(reader: Reader, tag: number): MoveMessage | null {
  const type = MOVE_TYPES.find((each) => MESSAGE[each] === tag)
  return type === undefined ? null : ({ type, ...shapes[type].read(reader) } as MoveMessage)
}
