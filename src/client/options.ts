import { durationMs } from '../common/base/duration.js'
import { limits } from '../common/base/limits.js'
import { expectArgument, formatArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { ConnectOptions } from './connect.js'
import type {
  IncrementOptions,
  BatchOperation,
  BatchOptions,
  CallOptions,
  WatchOptions,
  StrictOptionName,
  DeleteOptions,
  PlacementOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
} from './types.js'

/** Whether an option may be given as undefined ('any'), or must be omitted instead ('definite'). */
type Names<Options> = { readonly [Name in keyof Options]-?: Name extends StrictOptionName ? 'definite' : 'any' }
type Operation<Kind extends string> = Extract<BatchOperation, { readonly [Name in Kind]: unknown }>

const TIMEOUT_BOUNDS = { minMs: 1, maxMs: limits.timeoutMsMax }

const calls: Names<CallOptions> = { timeout: 'definite', signal: 'any' }
const conditions = { ifVersion: 'definite', ifAbsent: 'definite', ifValue: 'definite' } as const
const writes = { ...calls, codec: 'any', returnCurrent: 'any' } as const
const reads: Names<ReadOptions> = { ...calls, consistency: 'definite', maxStaleness: 'definite', raw: 'any' }
const spans = { includeInternal: 'any', start: 'definite', end: 'definite', prefix: 'definite', keyType: 'definite' } as const

const known = {
  connect: {
    endpoints: 'definite',
    certs: 'any',
    user: 'any',
    password: 'any',
    token: 'any',
    audit: 'any',
    timeout: 'definite',
    codec: 'any',
    signal: 'any',
  } satisfies Names<ConnectOptions>,
  call: calls,
  placement: { ...calls, dryRun: 'any' } satisfies Names<PlacementOptions>,
  read: reads,
  scan: { ...reads, ...spans, limit: 'definite', reverse: 'any', keysOnly: 'any' } satisfies Names<ScanOptions>,
  watch: {
    ...calls,
    ...spans,
    from: 'definite',
    batch: 'any',
    coalesce: 'any',
    keysOnly: 'any',
    raw: 'any',
  } satisfies Names<WatchOptions>,
  put: { ...writes, ...conditions, raw: 'any' } satisfies Names<PutOptions>,
  delete: { ...writes, ifVersion: 'definite', ifValue: 'definite' } satisfies Names<DeleteOptions>,
  increment: { ...calls, codec: 'any' } satisfies Names<IncrementOptions>,
  batch: writes satisfies Names<BatchOptions>,
  'put of a batch': { put: 'any', value: 'any', codec: 'any', raw: 'any' } satisfies Names<Operation<'put'>>,
  'delete of a batch': { delete: 'any' } satisfies Names<Operation<'delete'>>,
  'increment of a batch': { increment: 'any', by: 'any', codec: 'any' } satisfies Names<Operation<'increment'>>,
  'check of a batch': { check: 'any', codec: 'any', ...conditions } satisfies Names<Operation<'check'>>,
} as const

/**
 * Refuses unknown options and undefined for options that change what a call does. An undefined value mostly stems from
 * something missing, as in `ifVersion: entry?.version`: ignored, it would turn a conditional write into an
 * unconditional one, or a bounded scan into a full one. So would a misspelled name.
 * @throws HoldfastError INVALID_ARGUMENT, with what to write instead.
 */
export function checkOptions(call: keyof typeof known, options: object): void {
  if (typeof options !== 'object' || options === null) {
    throw invalid(`the options of ${call} are ${formatArgument(options)}; expected an object`)
  }
  const names: Readonly<Record<string, 'definite' | 'any'>> = known[call]
  for (const name in options) {
    if (!Object.hasOwn(names, name)) {
      throw invalid(`a ${call} has no option ${JSON.stringify(name)}; expected ${Object.keys(names).join(', ')}`)
    }
    if (names[name] === 'definite' && options[name as keyof object] === undefined) {
      throw invalid(`${name} is undefined; ${instead[name] ?? 'omit it, or give it a value'}`)
    }
  }
  const { timeout, signal } = options as CallOptions
  if (timeout !== undefined) durationMs('timeout', timeout, TIMEOUT_BOUNDS)
  expectArgument('signal', signal, 'an AbortSignal or nothing')
}

const instead: Readonly<Record<string, string>> = {
  ifVersion: 'for a key that must not exist write 0, as in ifVersion: entry?.version ?? 0',
  ifValue: 'for a key that must not exist write ifAbsent: true',
  ifAbsent: 'write true or false',
  from: 'say where to begin without a token, as in from: token ?? { snapshot: true }',
}

function invalid(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
