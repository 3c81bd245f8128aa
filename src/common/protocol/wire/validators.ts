import { type Ballot, type BootstrapConfig, INITIAL_ACCEPTOR_STATE, isSameBallot } from '../../base/acceptor.js'
import type { Descriptor, Span } from '../../base/descriptor.js'
import { type ErrorCode, isErrorCode } from '../../base/errors.js'
import type * as ids from '../../base/ids.js'
import { limits } from '../../base/limits.js'
import { isValid } from '../../base/span.js'
import type { Codec } from '../codecs.js'
import { WireError } from './reader.js'

/**
 * The validators that `// check: NAME` annotations in proto/ refer to. Generated decoders call them with the decoded
 * value and the name of its field. A validator throws WireError or returns the value, and its return type becomes the
 * type of the field.
 */

const ADDRESS_CHARACTERS_MAX = 300
const TOKEN_CHARACTERS_MAX = 200
const TEXT_CHARACTERS_MAX = 500
/** A range's lineage lists the ranges that it was split from, as far back as the change log is retained. */
const LINEAGE_MAX = 10_000
const SPLITS_MAX = 1_000

function reject(field: string, value: unknown, expected: string): never {
  const shortened = typeof value === 'string' && value.length > 80 ? `${value.slice(0, 80)}…` : value
  throw new WireError(`${field} is ${JSON.stringify(shortened)}, expected ${expected}`)
}

/** Accepts any value, and only gives it a branded type. */
function branded<Type>(value: number | string, _field: string): Type {
  return value as Type
}

function atLeastOne<Type extends number>(value: number, field: string): Type {
  return value >= 1 ? (value as Type) : reject(field, value, '1 or more')
}

export const positive = atLeastOne<number>
export const nodeId = atLeastOne<ids.NodeId>
export const rangeId = atLeastOne<ids.RangeId>
export const replicaId = atLeastOne<ids.ReplicaId>
export const incarnation = atLeastOne<ids.IncarnationId>
export const index = atLeastOne<ids.LogIndex>
export const term = atLeastOne<ids.Term>

export const nodeIdOrZero = branded<ids.NodeId>
export const replicaIdOrZero = branded<ids.ReplicaId>
export const incarnationOrZero = branded<ids.IncarnationId>
export const indexOrZero = branded<ids.LogIndex>
export const termOrZero = branded<ids.Term>
export const generation = branded<ids.Generation>
export const version = branded<ids.Version>
export const key = branded<ids.Key>
export const sessionId = branded<ids.SessionId>

/** Bounds the ids in recovery commands, which are chosen by a client instead of being counted up by the cluster. */
export function int31<Id extends number>(value: Id, field: string): Id {
  return value >= 1 && value < 2 ** 31 ? value : reject(field, value, '1 to 2^31 - 1')
}

export function isTrue(value: boolean, field: string): true {
  return value || reject(field, value, 'true')
}

export function clusterId(value: string, field: string): ids.ClusterId {
  return /^[0-9a-f]{32}$/.test(value) ? (value as ids.ClusterId) : reject(field, value, '32 hex digits')
}

export function address(value: string, field: string): string {
  return value.length <= ADDRESS_CHARACTERS_MAX && /^\S+:\d{1,5}$/.test(value)
    ? value
    : reject(field, value, 'host:port')
}

export function nodeToken(value: string, field: string): string {
  if (value.length > 0 && value.length <= TOKEN_CHARACTERS_MAX) return value
  return reject(field, value, `1 to ${TOKEN_CHARACTERS_MAX} characters`)
}

export function errorCode(value: string, field: string): ErrorCode {
  return isErrorCode(value) ? value : reject(field, value, 'a known error code')
}

/** Truncates text that will be logged. */
export function shortText(value: string, _field: string): string {
  return value.slice(0, TEXT_CHARACTERS_MAX)
}

/** An omitted codec decodes as 'bytes', which cannot hold an integer, so a counter defaults to msgpack. */
export function counterCodec(value: Codec, _field: string): Codec {
  return value === 'bytes' ? 'msgpack' : value
}

export function span(value: Span, field: string): Span {
  if (!isValid(value)) throw new WireError(`${field} is reversed or empty`)
  const length = Math.max(value.start.length, value.end?.length ?? 0)
  const lengthMax = 2 * limits.keyBytesMax
  return length <= lengthMax ? value : reject(`the length of a bound of ${field}`, length, `at most ${lengthMax}`)
}

export function descriptor(value: Descriptor, field: string): Descriptor {
  span(value.span, `${field}.span`)
  positive(value.nextReplica, `${field}.next_replica`)
  return value
}

/** A replica that awaits its first snapshot has a placeholder with generation 0, no replicas and perhaps an empty span. */
export function descriptorOrPlaceholder(value: Descriptor, field: string): Descriptor {
  return value.generation === 0 ? value : descriptor(value, field)
}

export function ballot({ round, token }: Ballot, field: string): Ballot {
  return { round: positive(round, `${field}.round`), token: nodeToken(token, `${field}.token`) }
}

/** Also accepts the initial Paxos ballot, which a node reports until it has made a promise during bootstrap. */
export function ballotOrEmpty(value: Ballot, field: string): Ballot {
  return isSameBallot(value, INITIAL_ACCEPTOR_STATE.promised) ? value : ballot(value, field)
}

// The remaining validators annotate whole messages, and get only the decoded message.

export function bootstrapConfig(config: BootstrapConfig): BootstrapConfig {
  positive(config.nodes.length, 'the number of BootstrapConfig.nodes')
  positive(config.ranges.length, 'the number of BootstrapConfig.ranges')
  return config
}

export function history<Message extends { incarnations: unknown[]; batches: unknown[] }>(message: Message): Message {
  const { incarnations, batches } = message
  if (batches.length === incarnations.length) return message
  return reject('the number of IncarnationHistory.batches', batches.length, `${incarnations.length}`)
}

export function fetchedEntry<Message extends { index: number; entry: { index: number } | null }>(
  message: Message,
): Message {
  if (message.entry === null || message.entry.index === message.index) return message
  return reject('FetchedEntry.entry.index', message.entry.index, `${message.index}`)
}

export function rangeState<Message extends { lineage: unknown[]; splits: unknown[] }>(message: Message): Message {
  const { lineage, splits } = message
  if (lineage.length > LINEAGE_MAX) reject('the length of RangeState.lineage', lineage.length, `at most ${LINEAGE_MAX}`)
  if (splits.length > SPLITS_MAX) reject('the number of RangeState.splits', splits.length, `at most ${SPLITS_MAX}`)
  return message
}
