/**
 * Moves large values between a workflow run and the user's code.
 *
 * A value above `INLINE_BYTES_MAX` does not fit into a run's state. This file replaces results with references, and
 * replaces the references in the arguments of a job with their content. A scope is the key prefix of the values that
 * one run makes. A run may load only values under the same root run as its own scope.
 */
import { Buffer } from 'node:buffer'
import { HoldfastError } from '../../../../common/base/errors.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { NonRetryableError } from '../../../model/workflow/api/task.js'
import { type EncodedResult, encodedResultOf } from '../../../model/workflow/effects/results.js'
import {
  encodeRunValue,
  INLINE_BYTES_MAX,
  isLargeValue,
  LARGE_VALUE_BYTES_MAX,
  type LargeValue,
  scopeOf,
  type ValueKey,
} from '../../../model/workflow/rows/large-values.js'
import { withSortedHash } from '../../../model/workflow/state/sent-input.js'
import { sizeOf } from '../../../model/workflow/state/sizes.js'
import type { SizedValue } from '../../../model/workflow/state/step.js'
import type { JobSpec } from '../../base/messages.js'
import type { AppPorts } from '../../base/ports.js'
import { retryTransient } from '../../base/timing.js'
import { ArgumentBudget } from './argument-budget.js'
import { ByteBudget } from './byte-budget.js'
import { encodedArray, type PendingValue, pendingValue } from './storage.js'
import { ValueCache } from './value-cache.js'
import { ValueWriter } from './writer.js'

/** A worker tries to store a result for as long as it would try to report it. */
const STORE_MS_MAX = 600_000
/**
 * This byte, which MessagePack does not use, precedes the arguments of a job if they hold references, which the
 * worker must load before it calls the handler.
 */
const HAS_REFERENCES = 0xc1
/**
 * A margin for the bytes that are added when a value is nested in a row, so that it then still fits the inline limit.
 */
const NESTING_BYTES = 16
/** The number of arrays in which `encodeNested` wraps a value. This proves that a row can hold it at that depth. */
const NESTING_LEVELS = 6

export function valueScopeOf({ type, id, jobId, round = 0, parentScope }: JobSpec): ValueKey {
  return scopeOf(`${type}/${id}`, { startedAt: jobId.startedAt, parentScope, function: { round } })
}

export function encodeJobArguments(args: readonly unknown[]): Uint8Array {
  const encoded = encode(args)
  return referencesIn(args).length === 0 ? encoded : Buffer.concat([Uint8Array.of(HAS_REFERENCES), encoded])
}

export function hasReferences(args: Uint8Array): boolean {
  return args[0] === HAS_REFERENCES
}

/**
 * Encodes what a run holds for a value of user code: the value itself, or else a reference that is valid once `pending`
 * is stored. `encoded` is wrapped in an array of one element. `what` names the value in errors. `isOffloaded` says that
 * the run would have held the value itself, had it come at another time.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `TOO_LARGE`.
 */
export function toEncodedResult(
  what: string,
  value: unknown,
  scope: () => ValueKey,
  { inlineBytesMax = INLINE_BYTES_MAX, bytesMax = LARGE_VALUE_BYTES_MAX, isOffloaded = false } = {},
): EncodedResult & { readonly pending?: PendingValue } {
  // One encoding validates the value, measures it and gives its bytes. Each wrapping array adds one byte in front, so
  // cutting off that many bytes leaves the value alone, and cutting off one less leaves `[value]`.
  const nested = encodeNested(what, value, bytesMax)
  const bytes = nested.subarray(NESTING_LEVELS)
  const isScalar = typeof value !== 'object' && typeof value !== 'string'
  // User data that looks like a reference goes into the bucket even if it is small. Inline, it would be mistaken for
  // one.
  if (isScalar || (bytes.length + NESTING_BYTES <= inlineBytesMax && !isLargeValue(value)))
    return { encoded: nested.subarray(NESTING_LEVELS - 1), bytes: nested.length }
  const pending = pendingValue(scope(), value, bytes)
  const reference = isOffloaded ? withSortedHash(pending.reference, value) : pending.reference
  return { ...encodedResultOf({ value: reference, bytes: sizeOf(what, reference) }), pending }
}

/** Like `toEncodedResult`, for a value that becomes part of a larger one. */
export function toRunValue(
  ...args: Parameters<typeof toEncodedResult>
): SizedValue & { readonly pending?: PendingValue } {
  const [, value] = args
  const { bytes, pending } = toEncodedResult(...args)
  return pending === undefined ? { value, bytes } : { value: pending.reference, bytes, pending }
}

/** A host's access to the large values of runs, which bounds the memory that they take. */
export class RunValues {
  readonly storage: ValueWriter
  readonly #ports: AppPorts
  readonly #argumentsBudget: ArgumentBudget
  /** Workflow functions have their own budget. Tasks hold theirs for as long as they run, and would starve them. */
  readonly #functionsBudget: ByteBudget
  readonly #cache: ValueCache

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.storage = new ValueWriter(ports, app)
    this.#argumentsBudget = new ArgumentBudget(ports.limits.largeArgumentBytesMax)
    this.#functionsBudget = new ByteBudget(ports.limits.largeLoadBytesMax)
    this.#cache = new ValueCache(ports.clock, ports.limits.sharedValueBytesMax)
  }

  /** Stores a result, and retries through outages for as long as it is wanted. */
  store(pending: PendingValue, isWanted: () => boolean): Promise<void> {
    const { clock } = this.#ports
    const untilMs = clock.monotonicMs() + STORE_MS_MAX
    const shouldRetry = () => isWanted() && clock.monotonicMs() < untilMs
    return retryTransient(this.#ports, shouldRetry, () => this.storage.store(pending))
  }

  /**
   * Waits for room in memory, and replaces the references in a job's arguments. Call `release` once the handler has ended.
   *
   * @throws NonRetryableError if a value is gone. The reason of `signal`, or a store error, once that has aborted.
   */
  async loadArguments(job: JobSpec, signal: AbortSignal) {
    const scope = valueScopeOf(job)
    // Skip the `HAS_REFERENCES` byte.
    const args = decode<unknown[]>(job.args.subarray(1))
    const bytes = referencesIn(args).reduce((sum, { $largeValue }) => sum + $largeValue.bytes, 0)
    const release = await this.#argumentsBudget.reserve(job.task, bytes, signal)
    try {
      const loaded: Uint8Array[] = []
      for (const argument of args) loaded.push(await this.#loadArgument(argument, scope, signal))
      signal.throwIfAborted()
      return { args: encodedArray(loaded), release }
    } catch (error) {
      release()
      throw error instanceof HoldfastError && error.code === 'NOT_FOUND' ? new NonRetryableError(error.message) : error
    }
  }

  /** Loads a value for a workflow function. It counts toward the host's memory budget only while it is loading. */
  async loadDecoded(reference: LargeValue, scope: ValueKey, isWanted: () => boolean): Promise<unknown> {
    return decode(await retryTransient(this.#ports, isWanted, () => this.#loadWithinBudget(reference, scope)))
  }

  async #loadWithinBudget(reference: LargeValue, scope: ValueKey): Promise<Uint8Array> {
    const release = await this.#functionsBudget.reserve(reference.$largeValue.bytes)
    return this.storage.load(reference, scope).finally(release)
  }

  #load(reference: LargeValue, scope: ValueKey, signal: AbortSignal): Promise<Uint8Array> {
    return retryTransient(
      this.#ports,
      () => !signal.aborted,
      () => this.storage.load(reference, scope),
    )
  }

  /**
   * Calls `action` with an encoded value, or with an item and its list if the reference names an item. Concurrent
   * requests for the same value share one load. A failed load is not retried.
   */
  useShared<T>(
    reference: LargeValue,
    scope: ValueKey,
    action: (bytes: Uint8Array, list?: readonly Uint8Array[]) => T | Promise<T>,
  ): Promise<T> {
    const { item, ...whole } = reference.$largeValue
    const { bytes } = whole
    // The cache key includes the topmost run's workflow and id, so that a hit cannot bypass the check of the scope. A
    // whole value and its list of items are cached separately.
    const name = JSON.stringify([scope[0], scope[1], whole, item === undefined])
    if (item === undefined)
      return this.#cache.use({ name, bytes, load: () => this.storage.load(reference, scope) }, action)
    return this.#cache.use({ name, bytes, load: () => this.storage.loadItems(reference, scope) }, (items) => {
      if (items[item] === undefined) throw new HoldfastError('NOT_FOUND', `the large value has no item ${item}`)
      return action(items[item], items)
    })
  }

  async #loadArgument(argument: unknown, scope: ValueKey, signal: AbortSignal): Promise<Uint8Array> {
    if (isLargeValue(argument)) return this.#load(argument, scope, signal)
    if (!isLargeOutcome(argument)) return encodeRunValue('an argument', argument)
    // Build the encoding of `{ status, value }` without decoding the value. The value comes last, so its bytes can take
    // the place of the one byte that encodes null.
    const start = encode({ status: argument.status, value: null }).subarray(0, -1)
    return Buffer.concat([start, await this.#load(argument.value, scope, signal)])
  }
}

function referencesIn(args: readonly unknown[]): LargeValue[] {
  return args.map((argument) => (isLargeOutcome(argument) ? argument.value : argument)).filter(isLargeValue)
}

/** Whether this is the outcome of a step with a large result, as it is passed to the task that undoes that step. */
function isLargeOutcome(argument: unknown): argument is { status: 'completed'; value: LargeValue } {
  const { status, value } = (argument ?? {}) as { status?: unknown; value?: unknown }
  return status === 'completed' && isLargeValue(value) && Object.keys(argument as object).length === 2
}

function encodeNested(what: string, value: unknown, bytesMax: number): Uint8Array {
  const nested = [[[[[[value]]]]]]
  // These need no validation, which would cost more than their encoding.
  if (value === undefined || typeof value === 'number' || typeof value === 'boolean') return encode(nested)
  try {
    return encodeRunValue(what, nested, bytesMax + NESTING_LEVELS)
  } catch (error) {
    // Unless the depth is the problem, this throws the same error with a path and a size that leave out the added levels.
    encodeRunValue(what, value, bytesMax)
    throw error
  }
}
