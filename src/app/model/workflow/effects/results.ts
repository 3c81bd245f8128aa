/**
 * Decides where the result of a step is stored, so that a worker encodes it once, and the run writes it once (decision
 * 0030).
 *
 * A graph keeps results in its state, so their events have them. A workflow function reads them from its journal. So
 * the bytes go straight into a row there, and the event has only their size, as `spilledBytes`.
 */

import { processWide } from '../../../../common/base/process-wide.js'
import { HandlerContext } from '../../entity/context.js'
import { decode, encode } from '../../entity/values/values.js'
import { type RunContext, requireRun } from '../reducers/context.js'
import { type JournalId, journalKeys } from '../rows/journal.js'
import { isLargeValue } from '../rows/large-values.js'
import { asFunctionRun, type FunctionRun, isFunctionRun, type RunState } from '../state/run.js'
import { type ActionStep, NO_VALUE, type SizedValue, type StepState } from '../state/step.js'
import { indexOf } from '../state/step-index.js'
import type { StepResult } from '../steps/action.js'

/**
 * A result up to this size is stored twice, in its event and in a journal entry, which costs less than a row of its
 * own.
 */
const SMALL_RESULT_BYTES_MAX = 512
/** A run keeps this much of its undelivered rows in memory, so that its function's job need not read them. */
const CACHED_BYTES_MAX = 128 * 1024

export interface EncodedResult {
  /** The encoding of `[value]`, which is also the content of its row. */
  readonly encoded: Uint8Array
  /** What the value counts toward the run's size limit. */
  readonly bytes: number
  /** The value is a `LargeValue`: a small reference to a value that is already stored elsewhere. */
  readonly isReference?: true
}

const cachedRows = processWide('cachedResultRows', new WeakMap<StepState, Uint8Array>())

export function encodedResultOf({ value, bytes }: SizedValue): EncodedResult {
  return { encoded: encode([value]), bytes, ...(isLargeValue(value) && { isReference: true }) }
}

export function decodeResult(encoded: Uint8Array): unknown {
  return decode<[unknown]>(encoded)[0]
}

/** Writes a result to the journal if it belongs there. Returns what its event must carry. */
export function placeResult(
  ctx: RunContext,
  step: ActionStep,
  { encoded, bytes, isReference }: EncodedResult,
): StepResult {
  const run = requireRun(ctx)
  if (isReference || !getsRow(run, step, bytes)) return { value: decodeResult(encoded), bytes }
  writeResultRow(ctx, asFunctionRun(run), step, encoded)
  if (indexOf(run).total('spilledReadyBytes') + bytes <= CACHED_BYTES_MAX) cachedRows.set(step, encoded)
  return { ...NO_VALUE, spilledBytes: bytes }
}

/** Like `placeResult`, for the reply of an entity or a child. */
export function placeValue(ctx: RunContext, step: ActionStep, result: SizedValue): StepResult {
  return getsRow(requireRun(ctx), step, result.bytes) ? placeResult(ctx, step, encodedResultOf(result)) : result
}

export function writeResultRow(ctx: RunContext, run: FunctionRun, { number }: StepState, encoded: Uint8Array): void {
  HandlerContext.senderOf(ctx).write({ key: journalKeys.value(journalOf(ctx, run), number), value: encoded })
}

export function cachedRowOf(step: StepState): Uint8Array | undefined {
  return cachedRows.get(step)
}

export function journalOf(ctx: RunContext, run: FunctionRun): JournalId {
  return { run: HandlerContext.senderOf(ctx).key, startedAt: run.startedAt, round: run.function.round }
}

/**
 * Whether a result goes into a row of the journal. It stays in the state if a compensation will need it, or if it
 * belongs to a map, which collects its results there.
 */
function getsRow(run: RunState, step: ActionStep, bytes: number): boolean {
  if (!isFunctionRun(run) || run.stop !== undefined || step.spec.compensates !== undefined) return false
  return bytes > SMALL_RESULT_BYTES_MAX && !step.isCompensated && step.spec.type !== 'map'
}
