/** The caller's side of large values. This uploads an input, and downloads a result. */

import { HoldfastError } from '../../../common/base/errors.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import { decode } from '../../model/entity/values/values.js'
import {
  encodeRunValue,
  INLINE_INPUT_BYTES_MAX,
  INPUT_SCOPE,
  isLargeValue,
} from '../../model/workflow/rows/large-values.js'
import { hashOfBytes } from '../../model/workflow/state/digest.js'
import { VALUES_BYTES_MAX } from '../../model/workflow/state/run.js'
import type { ResultChunk, RunAddress } from '../base/messages.js'
import { retryTransient } from '../base/timing.js'
import { type PendingValue, pendingValue, ValueStorage } from '../storage/values/storage.js'
import { ValueWriter } from '../storage/values/writer.js'
import { type AppContext, requireEntityType } from './built-in.js'

/** Returns the input in the form in which it must be stored before the start, or null if the call can carry it. */
export function largeInputOf({ type, id }: RunAddress, input: unknown): PendingValue | null {
  if (typeof input !== 'object' && typeof input !== 'string') return null
  const bytes = encodeRunValue('the input', input)
  // An input that merely looks like a reference is stored too, so that the run cannot mistake it for one.
  if (!isLargeValue(input) && bytes.length <= INLINE_INPUT_BYTES_MAX) return null
  const hash = hashOfBytes(bytes)
  return pendingValue([type, id, INPUT_SCOPE, hash], input, bytes, hash)
}

/**
 * Deletes what a rejected start has stored under an id that nobody else knows. If the run then starts with another id, its
 * deletion would not find that copy. Never rejects, because the `ValueSweeper` deletes it later too.
 */
export async function discardLargeInput(context: AppContext, address: RunAddress, input: unknown): Promise<void> {
  if (largeInputOf(address, input) === null) return
  const bucket = new ValueStorage(context.db, context.directory.app).bucketOf(address.type)
  await bucket.deleteRange({ prefix: [address.id] }).catch(() => {})
}

/**
 * Stores a large input, and returns the reference that the start must carry. If this caller lacks the permission to
 * store it, this returns a copy of the input instead, provided that it fits into a run.
 */
export async function uploadInput(context: AppContext, workflow: string, pending: PendingValue): Promise<unknown> {
  // Nothing would ever delete the input of a workflow that does not exist.
  const { app } = await requireEntityType(context, 'workflow', workflow)
  const untilMs = context.clock.monotonicMs() + context.timeoutMs
  const storage = new ValueWriter(context, app)
  try {
    await retryTransient(
      context,
      () => context.clock.monotonicMs() < untilMs,
      () => storage.store(pending),
    )
    return pending.reference
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    const { length } = pending.bytes
    const options = { cause: error, mayHaveBeenApplied: false } as const
    if (error.code !== 'PERMISSION_DENIED') {
      const code = error.code === 'OUTCOME_UNKNOWN' ? 'UNAVAILABLE' : error.code
      throw new HoldfastError(
        code,
        `the run was not started, because its input could not be stored: ${error.message}`,
        options,
      )
    }
    if (length <= VALUES_BYTES_MAX) return decode(pending.bytes)
    const permission = `write:[["$app",${JSON.stringify(app)},null,"values",${JSON.stringify(workflow)},*]]`
    const advice = `start the run from a host, or grant ${permission} and the same read permission`
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `an input of ${length} bytes is written to the store directly; ${advice}`,
      options,
    )
  }
}

/**
 * Turns the reply to a `result` request into the result. A large one comes from the run's owner in chunks, because a
 * caller may lack the permission to read the store.
 */
export async function completeResult(context: AppContext, run: RunAddress, first: unknown): Promise<unknown> {
  if (!isLargeValue(first)) return first
  const { size, chunk: firstChunk } = first as ResultChunk
  const bytes = new Uint8Array(size)
  const fetch = (offset: number) => context.requests.query({ op: 'result', ...run, offset }, context.timeoutMs).promise
  bytes.set(firstChunk)
  for (let offset = firstChunk.length; offset < size;) {
    const reply = await fetch(offset)
    // A restart may have changed the result meanwhile.
    if (!isLargeValue(reply)) return reply
    if (!isEqualValue(reply.$largeValue.key, first.$largeValue.key)) return completeResult(context, run, await fetch(0))
    const { chunk } = reply as ResultChunk
    bytes.set(chunk, offset)
    offset += chunk.length
  }
  return decode(bytes)
}
