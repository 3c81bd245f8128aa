import { HoldfastError } from '../../common/base/errors.js'
import type { Call } from './call.js'

/**
 * Builds the error for a call that timed out. The code and message depend on what the call was waiting for (see
 * `CallState`). `nodes` describes the state of each connection.
 */
export function deadlineError(call: Call, nodes: string): HoldfastError {
  const { lastError, state } = call
  if (state === 'waiting') {
    return new HoldfastError('OVERLOADED', 'the call waited too long to be sent: too many are in flight')
  }
  if (lastError?.code === 'OVERLOADED') {
    const { retryAfterMs } = lastError
    return new HoldfastError('OVERLOADED', `rejected until the deadline: ${lastError.message}`, {
      cause: lastError,
      ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    })
  }
  if (call.body.kind === 'hello') return new HoldfastError('UNAVAILABLE', `no endpoint answered: ${nodes}`)
  if (state === 'sent') {
    const { address } = call.current!.link
    const before = lastError === null ? '' : `; before that: ${lastError.message}`
    return new HoldfastError(
      'DEADLINE_EXCEEDED',
      `${address} did not answer before the deadline${before}`,
      causeOf(lastError),
    )
  }
  if (call.awaitedFence !== null) {
    const problem = 'an earlier write of the same key has an unknown outcome, and its range did not settle it in time'
    return new HoldfastError('UNAVAILABLE', `${problem}: ${nodes}`)
  }
  if (state === 'blocked') {
    const before = lastError === null ? '' : `; before that: ${lastError.message}`
    const message = `the deadline passed while the call waited for an earlier write of the same key${before}`
    return new HoldfastError('DEADLINE_EXCEEDED', message, causeOf(lastError))
  }
  if (state === 'queued' && call.current!.link.state === 'open') {
    return new HoldfastError(
      'DEADLINE_EXCEEDED',
      'the deadline passed before the call left this process',
      causeOf(lastError),
    )
  }
  // UNAVAILABLE is usually a connection error, which `nodes` already shows, so it is not repeated. Administrative calls
  // keep it, because it may be the node's explanation of why it cannot serve them yet.
  const isForOperator = call.body.kind === 'placement' || call.body.kind === 'configure'
  const reason =
    lastError === null || (lastError.code === 'UNAVAILABLE' && !isForOperator) ? '' : `; last: ${lastError.message}`
  const message = `no node could serve the call before its deadline: ${nodes}${reason}`
  return new HoldfastError('UNAVAILABLE', message, causeOf(lastError))
}

function causeOf(error: HoldfastError | null): { cause?: HoldfastError } {
  return error === null ? {} : { cause: error }
}
