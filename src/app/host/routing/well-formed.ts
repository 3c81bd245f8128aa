/**
 * What a host takes from the network. All that passes can be decoded in linear time, encoded again, and passed on to
 * another host.
 */
import { anyOf, type Check, exactly, isCount, listOf, objectOf, tupleOf } from '../../../common/base/checks.js'
import { isId } from '../../entity/definition.js'
import { appLimits } from '../../entity/limits.js'
import { type Envelope, type WorkerRequest, type HostRequest, requestBytes } from '../messages.js'

export const TEXT_LENGTH_MAX = 1_024
/** Each may become an object. A full frame of the smallest requests has a fifth of this. */
const FRAME_PARTS_MAX = 2 ** 19
/** A request is cut once it has reached the target, so its last call comes on top. */
const REQUEST_BYTES_MAX = appLimits.messageBytesTarget + appLimits.rowBytesMax + 16 * TEXT_LENGTH_MAX

/** By the first byte of a part of MessagePack, from 0xc0 on: how many follow. Negative: so many hold that number. */
// biome-ignore format: eight in a row
const FOLLOWING = [
  0, null, 0, 0, -1, -2, -4, 14,
  null, null, 4, 8, 1, 2, 4, 8,
  1, 2, 4, 8, 2, null, 5, 9,
  null, -1, -2, -4, 2, 4, 2, 4,
]
const EXTENSIONS = { undefined: 0, record: 0x72, date: 0xff }

/**
 * Whether the bytes have only the parts that our encoders write: maps in values, records in frames. msgpackr would also
 * decode references, with which a few bytes are a cycle, or a tree that nobody gets through.
 */
export function isPlain(bytes: Uint8Array, as: 'value' | 'frame'): boolean {
  let at = 0
  for (let parts = 0; at < bytes.length; parts++) {
    const first = bytes[at]!
    if (as === 'frame' && (parts > FRAME_PARTS_MAX || first >> 4 === 0x8 || first >> 1 === 0x6f)) return false
    if (first >= 0xc0 && first < 0xe0) at += lengthOfPart(bytes, at, as)
    else at += first >> 5 === 0b101 ? 1 + (first & 0x1f) : 1
  }
  return at === bytes.length
}

/** Infinity: it is not plain. */
function lengthOfPart(bytes: Uint8Array, at: number, as: 'value' | 'frame'): number {
  const following = FOLLOWING[bytes[at]! - 0xc0] ?? null
  if (following === null || !isKnownExtension(bytes, at, as)) return Number.POSITIVE_INFINITY
  if (following >= 0) return 1 + following
  let length = 0
  for (let byte = 1; byte <= -following; byte++) length = 256 * length + (bytes[at + byte] ?? 0)
  return 1 - following + length
}

/** Also true for what is no extension. */
function isKnownExtension(bytes: Uint8Array, at: number, as: 'value' | 'frame'): boolean {
  const [first, type] = [bytes[at], bytes[at + 1]]
  if (first === 0xc7) return type === 12 && bytes[at + 2] === EXTENSIONS.date
  if (first === 0xd6 || first === 0xd7) return type === EXTENSIONS.date
  if (first !== 0xd4) return true
  return type === EXTENSIONS.undefined || type === (as === 'frame' ? EXTENSIONS.record : EXTENSIONS.date)
}

const orNull = (check: Check) => anyOf(exactly(null), check)
const isFlag: Check = (value) => typeof value === 'boolean'
const isText: Check = (value) => typeof value === 'string' && value.length <= TEXT_LENGTH_MAX && value.isWellFormed()
const isBytes = (value: unknown) => value instanceof Uint8Array
const isValue = (value: unknown): value is Uint8Array =>
  isBytes(value) && value.length <= appLimits.rowBytesMax && isPlain(value, 'value')
const isArguments: Check = (value) => isValue(value) && (value[0]! >> 4 === 0x9 || value[0]! >> 1 === 0x6e)

/** Objects whose field `op` names their other fields. */
function byOp(all: Readonly<Record<string, Record<string, Check>>>, common: Record<string, Check> = {}): Check {
  const checks = new Map(Object.entries(all).map(([op, own]) => [op, objectOf({ op: isText, ...common, ...own })]))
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

/** Whether it is one of the envelopes that are sent to a host. */
export const isEnvelopeForHost = anyOf(
  ...Object.entries(envelopes).map(([name, rest]) => tupleOf(exactly(name), ...rest)),
)
