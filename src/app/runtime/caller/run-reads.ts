/**
 * The caller's side of two kinds of request to a workflow function: updates, and reads of the values that it offers
 * with `ctx.publish`.
 */

import { expectOptions } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { expectName } from '../../model/entity/definition.js'
import type { PublishedReply } from '../../model/workflow/views/function-views.js'
import type { RunAddress } from '../base/messages.js'
import { onceStarted } from './await-start.js'
import type { AppContext } from './built-in.js'
import { awaitPoll } from './poll.js'
import { awaitRun, throwIfAborted, type WaitLimits } from './run-wait.js'

/**
 * Waits for the answer to an update. The run has queued the update already, so it may take effect whatever goes wrong
 * here, and each failure to get the answer becomes `OUTCOME_UNKNOWN`.
 */
export async function awaitAnswer(
  context: AppContext,
  request: RunAddress & { update: string },
  limits: WaitLimits,
): Promise<unknown> {
  const unknown = (reason: string, cause?: unknown) => {
    const problem = `${request.type}/${request.id} has the update, but its answer did not arrive: ${reason}`
    const causes = 'the run is not stuck, that a host has its version, and that the function has a handler for it'
    const advice = `check that ${causes}; with an idempotencyKey, the call is safe to repeat`
    return new HoldfastError('OUTCOME_UNKNOWN', `${problem}; ${advice}`, { cause })
  }
  try {
    return await awaitRun(context, { op: 'answer', ...request }, limits)
  } catch (error) {
    throwIfAborted(limits)
    throw error instanceof HoldfastError ? unknown(error.message, error) : error
  }
}

export function readPublished(context: AppContext, run: RunAddress, name: string): Promise<PublishedReply> {
  const { clock, requests, timeoutMs } = context
  expectName('the name of the published value', name)
  const request = { op: 'published', ...run, name, after: null } as const
  return onceStarted(
    clock,
    timeoutMs,
    (elapsedMs) => requests.query(request, Math.max(1, timeoutMs - elapsedMs)).promise as Promise<PublishedReply>,
  )
}

export async function* watchPublished(
  context: AppContext,
  run: RunAddress,
  name: string,
  options: { readonly signal?: AbortSignal | undefined },
): AsyncGenerator<unknown> {
  expectOptions(options, { signal: 'an AbortSignal or undefined' })
  let seen = 0
  for await (const { version, value } of followPublished(context, run, name, options.signal)) {
    // Version 0 means that nothing has been published under this name yet.
    if (version !== seen && version !== 0) yield value
    seen = version
  }
}

/** Yields the first reply at once, and then one for each change and for the end of the run. */
export async function* followPublished(
  context: AppContext,
  run: RunAddress,
  name: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<PublishedReply> {
  const isStopped = () => context.isClosed || signal?.aborted === true
  let reply: PublishedReply | null = await readPublished(context, run, name)
  while (reply !== null && !isStopped()) {
    yield reply
    if (reply.isFinal || isStopped()) return
    const { version: after, startedAt }: PublishedReply = reply
    reply = await awaitPoll<PublishedReply>(
      context,
      signal,
      context.requests.query({ op: 'published', ...run, name, after, startedAt }, null),
    )
  }
}
