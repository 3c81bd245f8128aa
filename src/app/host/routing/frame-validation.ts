/**
 * Validates the untrusted frames that a host receives. Anything that passes can be decoded in linear time, encoded
 * again, and forwarded to another host.
 */
import { anyOf, type Check, exactly, isCount, listOf, objectOf, tupleOf } from '../../../common/base/checks.js'
import { isId } from '../../entity/definition.js'
import { appLimits } from '../../entity/limits.js'
import { type Envelope, type WorkerRequest, type HostRequest, requestBytes } from '../messages.js'

export const TEXT_LENGTH_MAX = 1_024
/** Each MessagePack token may allocate an object. A full frame of the smallest requests has a fifth of this many. */
const FRAME_TOKENS_MAX = 2 ** 19
/** Senders stop adding calls once a request has reached the target size, so it can exceed the target by one call. */
const REQUEST_BYTES_MAX = appLimits.messageBytesTarget + appLimits.rowBytesMax + 16 * TEXT_LENGTH_MAX

/**
 * The number of bytes that follow each MessagePack type byte from 0xc0 to 0xdf. A negative number gives the size of a
 * length prefix, and null marks a forbidden type.
 */
// biome-ignore format: eight in a row
const PAYLOAD_BYTES = [
  0, null, 0, 0, -1, -2, -4, 14,
  null, null, 4, 8, 1, 2, 4, 8,
  1, 2, 4, 8, 2, null, 5, 9,
  null, -1, -2, -4, 2, 4, 2, 4,
]
const EXTENSIONS = { undefined: 0, record: 0x72, date: 0xff }

/**
 * Returns whether the bytes contain only the MessagePack types that our encoders write, with objects as maps in values
 * and as records in frames. msgpackr would also decode references, which let a few bytes describe a cycle or an
 * exponentially large tree.
 */
export function isPlain(bytes: Uint8Array, context: 'value' | 'frame'): boolean {
  let at = 0
  for (let tokens = 0; at < bytes.length; tokens++) {
    const first = bytes[at]!
    if (context === 'frame' && (tokens > FRAME_TOKENS_MAX || first >> 4 === 0x8 || first >> 1 === 0x6f)) return false
    if (first >= 0xc0 && first < 0xe0) at += tokenLength(bytes, at, context)
    else at += first >> 5 === 0b101 ? 1 + (first & 0x1f) : 1
  }
  return at === bytes.length
}

/** Returns the length of the token at `at`, or Infinity if its type is forbidden. */
function tokenLength(bytes: Uint8Array, at: number, context: 'value' | 'frame'): number {
  const following = PAYLOAD_BYTES[bytes[at]! - 0xc0] ?? null
  if (following === null || !isKnownExtension(bytes, at, context)) return Number.POSITIVE_INFINITY
  if (following >= 0) return 1 + following
  let length = 0
  for (let byte = 1; byte <= -following; byte++) length = 256 * length + (bytes[at + byte] ?? 0)
  return 1 - following + length
}

/** Returns false only for an extension type that our encoders do not write. */
function isKnownExtension(bytes: Uint8Array, at: number, context: 'value' | 'frame'): boolean {
  const [first, type] = [bytes[at], bytes[at + 1]]
  if (first === 0xc7) return type === 12 && bytes[at + 2] === EXTENSIONS.date
  if (first === 0xd6 || first === 0xd7) return type === EXTENSIONS.date
  if (first !== 0xd4) return true
  return type === EXTENSIONS.undefined || type === (context === 'frame' ? EXTENSIONS.record : EXTENSIONS.date)
}

const orNull = (check: Check) => anyOf(exactly(null), check)
const isFlag: Check = (value) => typeof value === 'boolean'
const isText: Check = (value) => typeof value === 'string' && value.length <= TEXT_LENGTH_MAX && value.isWellFormed()
const isBytes = (value: unknown) => value instanceof Uint8Array
const isValue = (value: unknown): value is Uint8Array =>
  isBytes(value) && value.length <= appLimits.rowBytesMax && isPlain(value, 'value')
const isArguments: Check = (value) => isValue(value) && (value[0]! >> 4 === 0x9 || value[0]! >> 1 === 0x6e)

/** Builds a check for a union of objects that is discriminated by the field `op`. */
function byOp(all: Readonly<Record<string, Record<string, Check>>>, common: Record<string, Check> = {}): Check {
  const checks = new Map(Object.entries(all).map(([op, fields]) => [op, objectOf({ op: isText, ...common, ...fields })]))
  return (value) => checks.get((value as { op: string } | null | undefined)?.op ?? '')?.(value) === true
}

const isCall = objectOf({
  id: isText,
  issuedAt: isCount,
  name: isText,
  caller: orNull(isText),
  args: isArguments,
  createsEntity: anyOf(exactly(undefined), exactly(true)),
})

const hasFieldsOfRequest = byOp(
  {
    calls: { calls: listOf(isCall) },
    query: { view: isText, args: isArguments, isStale: isFlag },
    poll: {
      view: orNull(isText),
      args: isArguments,
      after: orNull(isCount),
      baseFeed: orNull(isText),
      isFirst: isFlag,
    },
    state: { revision: orNull(isCount) },
    report: { args: isValue },
    result: {},
    resume: {},
  } satisfies Record<HostRequest['op'], object>,
  { type: isText, id: isId },
)
const isRequest: Check = (value) => hasFieldsOfRequest(value) && requestBytes(value as HostRequest) <= REQUEST_BYTES_MAX

const isJob = objectOf({
  ...{ type: isText, id: isId, name: isText, shard: isCount, task: isText, attempt: isCount, args: isBytes },
  jobId: objectOf({ startedAt: isCount, node: isCount, jobNumber: isCount, execution: isCount }),
})

const isWorkerRequest = byOp({
  slots: { task: isText, count: isCount },
  run: { job: isJob },
  follow: { name: isText },
  abort: { name: isText },
  list: { type: isText, shard: isCount },
} satisfies Record<WorkerRequest['op'], object>)

const envelopes = {
  request: [isCount, isRequest, anyOf(isCount, exactly('owned'))],
  worker: [isCount, isWorkerRequest],
  seen: [isCount],
  ping: [],
  release: [isCount, isText, isCount],
  hello: [isCount, isText, orNull(isText)],
} satisfies Record<Exclude<Envelope[0], 'reply' | 'pong' | 'released' | 'leaving'>, Check[]>

/** Returns whether a decoded value is a valid envelope of a type that hosts accept. */
export const isEnvelopeForHost = anyOf(
  ...Object.entries(envelopes).map(([name, rest]) => tupleOf(exactly(name), ...rest)),
)
