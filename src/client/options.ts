import { canBeOptions, expectArgument, formatArgument } from '../common/base/arguments.js'
import { durationMs } from '../common/base/duration.js'
import { HoldfastError } from '../common/base/errors.js'
import { limits } from '../common/base/limits.js'
import type {
  BucketChangeOptions,
  BucketPutOptions,
  BucketScanOptions,
  BucketSpanOptions,
  BucketSweepOptions,
  BucketWriteOptions,
} from './buckets/types.js'
import type { RawOptions } from './data/entries.js'
import type { LockOptions } from './locks/types.js'
import type { SpanOptions } from './scans/spans.js'
import type { ScanQuery } from './scans/types.js'
import type { TransactionOptions, TransactionWriteOptions } from './transactions/types.js'
import type {
  BatchOperation,
  BatchOptions,
  CallOptions,
  ConnectOptions,
  CountOptions,
  DeleteOptions,
  DrainOptions,
  ExpireOptions,
  IncrementOptions,
  PlacementOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
  StrictOptionName,
  WatchOptions,
} from './types.js'

/** Whether an option may be given as undefined ('any'), or must be omitted instead ('strict'). */
type Names<Options> = { readonly [Name in keyof Options]-?: Name extends StrictOptionName ? 'strict' : 'any' }
type Operation<Kind extends string> = Extract<BatchOperation, { readonly [Name in Kind]: unknown }>

const TIMEOUT_BOUNDS = { minMs: 1, maxMs: limits.timeoutMsMax }

const calls: Names<CallOptions> = { timeout: 'strict', signal: 'any' }
const conditions = { ifVersion: 'strict', ifAbsent: 'strict', ifValue: 'strict' } as const
const writes = { ...calls, codec: 'any', returnCurrent: 'any' } as const
const reads: Names<ReadOptions> = { ...calls, consistency: 'strict', maxStaleness: 'strict', raw: 'any' }
const spans = { includeInternal: 'any', start: 'strict', end: 'strict', prefix: 'strict', keyType: 'strict' } as const
const query: Names<ScanQuery> = {
  ...spans,
  raw: 'any',
  limit: 'strict',
  reverse: 'any',
  keysOnly: 'any',
  cursor: 'any',
}
const bucketChanges: Names<BucketChangeOptions> = { ...calls, ifVersion: 'strict' }
const bucketSpans: Names<BucketSpanOptions> = { ...calls, prefix: 'strict', start: 'strict', end: 'strict' }
const bucketWrites: Names<BucketWriteOptions> = { ...bucketChanges, ifAbsent: 'strict', ttl: 'strict' }

/** The valid option names of each call. The compiler checks them against the public types. */
const known = {
  connect: {
    endpoints: 'strict',
    certs: 'any',
    user: 'any',
    password: 'any',
    token: 'any',
    logger: 'any',
    timeout: 'strict',
    codec: 'any',
    signal: 'any',
  } satisfies Names<ConnectOptions>,
  call: calls,
  lock: { ...calls, ttl: 'strict' } satisfies Names<LockOptions>,
  placement: { ...calls, dryRun: 'any' } satisfies Names<PlacementOptions>,
  drain: { ...calls, force: 'any' } satisfies Names<DrainOptions>,
  read: reads,
  scan: { ...reads, ...query } satisfies Names<ScanOptions>,
  'a span': spans satisfies Names<SpanOptions>,
  deleteRange: { ...calls, ...spans } satisfies Names<SpanOptions & CallOptions>,
  transaction: { ...calls, maxAttempts: 'any', reserveFor: 'any' } satisfies Names<TransactionOptions>,
  'put in a transaction': { codec: 'any', ttl: 'strict', raw: 'any' } satisfies Names<
    TransactionWriteOptions & RawOptions
  >,
  'increment in a transaction': { codec: 'any', ttl: 'strict' } satisfies Names<TransactionWriteOptions>,
  'a get in a transaction or snapshot': { raw: 'any' },
  'a scan in a transaction or snapshot': query,
  watch: {
    ...calls,
    ...spans,
    from: 'strict',
    batch: 'any',
    keysOnly: 'any',
    raw: 'any',
  } satisfies Names<WatchOptions>,
  put: { ...writes, ...conditions, raw: 'any', ttl: 'strict' } satisfies Names<PutOptions>,
  delete: { ...writes, ifVersion: 'strict', ifValue: 'strict' } satisfies Names<DeleteOptions>,
  expire: { ...writes, ifVersion: 'strict', ifValue: 'strict' } satisfies Names<ExpireOptions>,
  count: { ...calls, ...spans, consistency: 'strict', maxStaleness: 'strict' } satisfies Names<CountOptions>,
  increment: { ...calls, codec: 'any', ttl: 'strict' } satisfies Names<IncrementOptions>,
  'bucket.put': { ...bucketWrites, codec: 'any' } satisfies Names<BucketPutOptions>,
  'bucket.putStream': bucketWrites,
  'bucket.delete': bucketChanges,
  'bucket.deleteRange': bucketSpans,
  'bucket.expire': bucketChanges,
  'bucket.sweep': { ...calls, dryRun: 'any' } satisfies Names<BucketSweepOptions>,
  'bucket.scan': {
    ...bucketSpans,
    limit: 'strict',
    reverse: 'any',
    keysOnly: 'any',
  } satisfies Names<BucketScanOptions>,
  batch: writes satisfies Names<BatchOptions>,
  'put in a batch': {
    put: 'any',
    value: 'any',
    codec: 'any',
    ttl: 'strict',
    raw: 'any',
    ...conditions,
  } satisfies Names<Operation<'put'>>,
  'delete in a batch': { delete: 'any', codec: 'any', ifVersion: 'strict', ifValue: 'strict' } satisfies Names<
    Operation<'delete'>
  >,
  'increment in a batch': { increment: 'any', by: 'any', ttl: 'strict', codec: 'any' } satisfies Names<
    Operation<'increment'>
  >,
  'check in a batch': { check: 'any', codec: 'any', ...conditions } satisfies Names<Operation<'check'>>,
} as const

/** Arguments that are checked like options, but in whose place callers tend to pass a key. */
const SHAPES: Partial<Record<keyof typeof known, string>> = {
  'a span': 'a span, such as { prefix } or { start, end }',
  count: 'a span, such as { prefix } or { start, end }',
  deleteRange: 'a span, such as { prefix } or { start, end }',
  'bucket.deleteRange': 'a span, such as { prefix } or { start, end }',
  'check in a batch': "a condition, such as { check: key, ifVersion } or a lock's guard",
}

/** The advice for a second argument of a call whose span and options are one object. */
export const ONE_QUERY = 'put the span and the options into one object'

/**
 * Rejects unknown option names, and an explicit undefined for options that change what a call does. Such an undefined
 * is usually a mistake, as in `ifVersion: entry?.version`. Ignoring it, or a misspelled name, would turn a conditional
 * write into an unconditional one, or a bounded scan into a full one.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`, saying what to write instead.
 */
export function checkOptions(call: keyof typeof known, options: object): void {
  if (!canBeOptions(options)) {
    const given = formatArgument(options)
    const shape = SHAPES[call]
    throw invalid(
      shape ? `expected ${shape}, but got ${given}` : `the options of ${call} are ${given}; expected an object`,
    )
  }
  const names: Readonly<Record<string, 'strict' | 'any'>> = known[call]
  for (const name in options) {
    if (!Object.hasOwn(names, name)) {
      // Code that has polluted Object.prototype must not make the calls of all other code fail.
      if (name in Object.prototype && !Object.hasOwn(options, name)) continue
      throw invalid(`${call} has no option ${JSON.stringify(name)}; expected ${Object.keys(names).join(', ')}`)
    }
    if (names[name] === 'strict' && options[name as keyof object] === undefined) {
      throw invalid(`${name} is undefined; ${HINTS[name] ?? 'omit it, or give it a value'}`)
    }
  }
  const { timeout, signal } = options as CallOptions
  if (timeout !== undefined) durationMs('timeout', timeout, TIMEOUT_BOUNDS)
  expectArgument('signal', signal, 'an AbortSignal or undefined')
}

const HINTS: Readonly<Record<string, string>> = {
  ifVersion: 'for a key that must not exist write 0, as in ifVersion: entry?.version ?? 0',
  ifValue: 'for a key that must not exist write ifAbsent: true',
  ifAbsent: 'write true or false',
  from: 'say where to begin without a cursor, as in from: cursor ?? { snapshot: true }',
}

function invalid(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
