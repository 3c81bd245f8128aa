/** Decides what a socket's watch does when its view throws: the server reads the view again later. */

import { onAbort } from '../../../common/base/abort.js'
import { backoffMs } from '../../../common/base/backoff.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import { stoppingError } from '../errors.js'
import type { SocketRequest } from './request.js'
import { toWireError } from './wire-error.js'

const BACKOFF = { initialMs: 100, maxMs: 1_000 }
/**
 * The view has thrown, its value is too large, the entity's host runs a release that does not have it, or its live state
 * has been deleted.
 */
const VIEW_FAILURES = ['COMMAND_FAILED', 'TOO_LARGE', 'INVALID_ARGUMENT', 'NOT_FOUND']

/**
 * Keeps a watch open while its view rejects or fails, because the next change or deploy may end that. The server
 * retries, and not the client, because ending the watch would remove the caller from the entity's presence (its set of
 * watchers).
 *
 * @param follow - Sends the view's updates, starting with its whole value, until the view fails or the app closes.
 */
export async function followWithRetries(request: SocketRequest, follow: () => Promise<void>): Promise<never> {
  const { access, session, signal } = request
  let reported: unknown
  for (let failures = 0; !signal.aborted; failures++) {
    const error = await failureOf(follow)
    if (error === null) break
    await access.expectValid()
    await request.untilWritable()
    // Send the error, unless it is the same as last time and no value has been sent in between.
    const summary = () => [request.updates, error.code, error.message, (error as RejectedError).details]
    if (!isEqualValue(reported, summary())) request.push({ body: null, error: toWireError(access.shared, error) })
    reported = summary()
    await sleep(request, backoffMs(session.random, failures, BACKOFF))
  }
  throw stoppingError()
}

/** Returns the view's own error, or null if there was none. It throws any other error. */
async function failureOf(follow: () => Promise<void>): Promise<RejectedError | HoldfastError | null> {
  try {
    await follow()
    return null
  } catch (error) {
    if (error instanceof RejectedError) return error
    if (error instanceof HoldfastError && VIEW_FAILURES.includes(error.code)) return error
    throw error
  }
}

/** Resolves early if the request ends. */
export function sleep({ access, signal }: SocketRequest, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve()
    const cancel = access.shared.clock.setTimer(delayMs, () => {
      unlisten()
      resolve()
    })
    const unlisten = onAbort(signal, () => {
      cancel()
      resolve()
    })
  })
}
