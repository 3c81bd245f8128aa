import * as fc from 'fast-check'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Key, SessionId, Version } from '../../../src/common/base/ids.js'
import { codecs } from '../../../src/common/protocol/codecs.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { ChangeLogRecord, Command, Outcome, StateRecord } from '../../../src/store/kv/types.js'

const anyOptionalMs = fc.option(fc.integer({ min: 1, max: 2 ** 41 }), { nil: undefined })
export const anyVersion = fc.maxSafeNat() as fc.Arbitrary<Version>
/** Prefers bytes that must be escaped, and long keys. */
export const anyKey = fc
  .oneof(fc.array(fc.constantFrom(0, 1, 2, 0xfe, 0xff, 97), { maxLength: 8 }), fc.array(fc.nat(255), { maxLength: 60 }))
  .map((bytes) => String.fromCharCode(...bytes) as Key)
export const anyValue = fc.uint8Array({ maxLength: 300 })
export const anyCodec = fc.constantFrom(...codecs)
const anyNumber = fc.oneof(fc.nat(300), fc.maxSafeNat())

export const anyOrigin: fc.Arbitrary<RequestOrigin> = fc.record({
  session: fc.constantFrom('session-a', 'session-b', 'session-c') as fc.Arbitrary<SessionId>,
  sequence: anyNumber,
  firstSent: anyVersion,
  lowestPending: anyNumber,
})

const anyReplica = fc.record({
  replica: anyNumber,
  node: anyNumber,
  role: fc.constantFrom('voter', 'learner', 'incoming', 'outgoing'),
})

export const anyDescriptor = fc.record({
  range: anyNumber,
  span: fc.record({ start: anyKey, end: fc.option(anyKey) }),
  generation: anyNumber,
  epoch: anyNumber,
  replicas: fc.array(anyReplica),
  nextReplica: anyNumber,
  lastMerge: fc.option(fc.record({ range: anyNumber, generation: anyNumber }), { nil: undefined }),
}) as unknown as fc.Arbitrary<Descriptor>

const anyNode = fc.record({ node: anyNumber, clientAddress: fc.string(), peerAddress: fc.string(), pid: anyNumber })

const anyCondition = fc.oneof(
  fc.record({ kind: fc.constant('version'), key: anyKey, version: anyVersion }),
  fc.record({ kind: fc.constant('absent'), key: anyKey }),
  fc.record({ kind: fc.constant('value'), key: anyKey, codec: anyCodec, value: anyValue }),
)

const anyWrite = fc.oneof(
  fc.record({ kind: fc.constant('put'), key: anyKey, codec: anyCodec, value: anyValue, ttlMs: anyOptionalMs }),
  fc.record({ kind: fc.constantFrom('delete', 'blindDelete'), key: anyKey }),
  fc.record({
    kind: fc.constant('increment'),
    key: anyKey,
    by: fc.maxSafeInteger(),
    codec: anyCodec,
    ttlMs: anyOptionalMs,
  }),
)

export const anyCommand = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('write'),
      version: anyVersion,
      origin: fc.option(anyOrigin),
      order: fc.option(fc.record({ after: fc.array(anyNumber), abandoned: fc.array(anyNumber) }), { nil: undefined }),
      generation: anyNumber,
      conditions: fc.array(anyCondition, { maxLength: 4 }),
      writes: fc.array(anyWrite, { maxLength: 4 }),
      returnCurrent: fc.boolean(),
      logTimeMs: anyOptionalMs,
    }),
  },
  fc.record({
    kind: fc.constant('split'),
    version: anyVersion,
    origin: fc.option(anyOrigin),
    generation: anyNumber,
    at: anyKey,
    child: anyNumber,
  }),
  fc.record({ kind: fc.constant('expiryThreshold'), version: anyVersion, threshold: anyVersion }),
  fc.record({
    kind: fc.constant('publish'),
    version: anyVersion,
    descriptors: fc.array(anyDescriptor, { maxLength: 3 }),
    nodes: fc.array(anyNode, { maxLength: 3 }),
  }),
  fc.record({
    kind: fc.constant('allocate'),
    version: anyVersion,
    counter: fc.constantFrom('range', 'node'),
    count: anyNumber,
    token: fc.option(fc.string({ unit: 'grapheme' })),
  }),
  fc.record({
    kind: fc.constant('replicas'),
    version: anyVersion,
    epoch: anyNumber,
    replicas: fc.array(anyReplica, { maxLength: 5 }),
    nextReplica: anyNumber,
  }),
  fc.record({ kind: fc.constant('gcThreshold'), version: anyVersion, threshold: anyVersion }),
  fc.record({ kind: fc.constant('digest'), version: anyVersion }),
  fc.record({ kind: fc.constant('rangeVersion'), version: anyVersion, to: anyNumber }),
  fc.record({
    kind: fc.constant('seal'),
    version: anyVersion,
    generation: anyNumber,
    lastWritten: anyVersion,
    right: anyNumber,
    rightGeneration: anyNumber,
  }),
  fc.record({ kind: fc.constant('retire'), version: anyVersion, seal: anyVersion, lastWritten: fc.option(anyVersion) }),
  fc.record({ kind: fc.constant('unpublish'), version: anyVersion, descriptors: fc.array(anyDescriptor) }),
  fc.record({ kind: fc.constant('unseal'), version: anyVersion, seal: anyVersion }),
  fc.record({
    kind: fc.constant('absorb'),
    version: anyVersion,
    seal: anyVersion,
    right: fc.record({
      end: fc.option(anyKey),
      generation: anyNumber,
      clock: anyVersion,
      lastWritten: anyVersion,
      gcThreshold: anyVersion,
      expiryThreshold: anyVersion,
      digests: fc.array(anyNumber),
    }),
  }),
) as unknown as fc.Arbitrary<Command>

export const anyRecord: fc.Arbitrary<StateRecord> = fc.record({
  key: anyKey,
  version: anyVersion,
  codec: anyCodec,
  value: fc.option(anyValue),
})

const anyFailed = fc.record({ key: anyKey, version: anyVersion, value: fc.option(anyValue), codec: anyCodec })

const anyResult = fc.oneof(fc.boolean(), fc.maxSafeInteger())

export const anyOutcome = fc.oneof(
  fc.record({ kind: fc.constant('written'), version: anyVersion, results: fc.array(anyResult, { maxLength: 20 }) }),
  fc.record({ kind: fc.constant('written'), version: anyVersion, results: fc.array(anyResult), before: anyVersion }),
  fc.record({
    kind: fc.constant('conditionFailed'),
    version: anyVersion,
    failed: fc.array(anyFailed, { maxLength: 3 }),
  }),
  fc.record({ kind: fc.constant('split'), version: anyVersion, child: anyNumber }),
  fc.record({ kind: fc.constant('done'), version: anyVersion }),
  fc.record({ kind: fc.constant('allocated'), version: anyVersion, first: anyNumber }),
  fc.record({ kind: fc.constantFrom('rangeMoved', 'outOfOrder') }),
  fc.record({ kind: fc.constant('overtaken'), version: anyVersion }),
  fc.record({ kind: fc.constant('sessionExpired'), version: anyVersion }),
  fc.record({ kind: fc.constantFrom('invalid', 'retryLater'), reason: fc.string({ unit: 'grapheme' }) }),
) as unknown as fc.Arbitrary<Outcome>

export const anyChangeLogRecord: fc.Arbitrary<ChangeLogRecord> = fc.record({
  timestamp: anyVersion,
  outcomes: fc.array(fc.record({ origin: anyOrigin, outcome: anyOutcome }), { maxLength: 6 }),
  previous: fc.record({ version: anyVersion, digest: fc.nat() }),
  changes: fc.array(fc.record({ key: anyKey, version: anyVersion }), { maxLength: 6 }),
})
