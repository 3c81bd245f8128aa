/** The waits for a run's result, and for the answer to an update. Only their caller limits how long they take. */

import { onAbort } from '../../../common/base/abort.js'
import { expectOptions } from '../../../common/base/arguments.js'
import { timeoutMs } from '../../../common/base/duration.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { ResultOptions } from '../../model/workflow/api/run-types.js'
import type { WaitRequest } from '../base/messages.js'
import type { AppContext } from './built-in.js'
import { VisitorRequest } from './visitor-request.js'

/** What may end a wait, apart from the closing of the app. */
export interface WaitLimits {
  /** Null if there is none. */
  readonly timeoutMs: number | null
  /** Those of the caller and of its step. A wait that one of them ends throws its reason. */
  readonly signals: readonly AbortSignal[]
  readonly visitorRequest: VisitorRequest | undefined
}

/** Validates the options of a wait. */
export function waitLimitsOf(
  context: AppContext,
  options: ResultOptions,
  visitorRequest = VisitorRequest.current(),
): WaitLimits {
  const isEndless = options?.timeout === Number.POSITIVE_INFINITY
  const checked = isEndless ? { ...options, timeout: undefined } : options
  expectOptions(checked, { timeout: 'a duration or undefined', signal: 'an AbortSignal or undefined' })
  return {
    timeoutMs: checked.timeout === undefined ? null : timeoutMs('timeout', checked.timeout),
    signals: [checked.signal, context.stepSignal?.()].filter((signal) => signal !== undefined),
    visitorRequest,
  }
}

export function throwIfAborted({ signals }: WaitLimits): void {
  for (const signal of signals) signal.throwIfAborted()
}

/**
 * Long-polls a run until it answers, or the wait ends. In that case, it tells the run's owner, which would otherwise
 * hold the poll for many more seconds.
 */
export async function awaitRun(
  context: AppContext,
  request: Extract<WaitRequest, { op: 'result' | 'answer' }>,
  limits: WaitLimits,
): Promise<unknown> {
  const { requests, polls } = context
  const { timeoutMs, signals, visitorRequest } = limits
  const { type, id, op } = request
  const ended = (cause: string) =>
    new HoldfastError('CANCELLED', `${cause} while waiting for the ${op}; the run continues`)
  throwIfAborted(limits)
  if (visitorRequest?.signal.aborted) throw ended('the request has ended')

  const pollId = context.newWaitId()
  const awaitedBy = op === 'result' ? visitorRequest?.wait(context) : undefined
  const pending = requests.wait({ ...request, pollId, ...(awaitedBy && { awaitedBy }) }, timeoutMs)
  const onAppClosed = () => pending.fail(ended('the app was closed'))
  const unsubscribes = [
    onAbort(visitorRequest?.signal, () => pending.fail(ended('the request has ended'))),
    ...signals.map((signal) => onAbort(signal, () => pending.fail(ended('the signal was aborted')))),
  ]
  polls.add(onAppClosed)
  try {
    return await pending.promise
  } catch (error) {
    if (pending.isPolling && !context.isClosed) requests.notify({ op: 'endWait', type, id, pollId })
    throwIfAborted(limits)
    throw error
  } finally {
    polls.delete(onAppClosed)
    for (const unsubscribe of unsubscribes) unsubscribe()
  }
}
