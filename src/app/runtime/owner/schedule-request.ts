import { type CallsRequest, clientOf, isMessage, type QueryRequest, type Respond, SHED } from '../base/messages.js'
import type { Activation } from './activation.js'

/**
 * Calls `serve` when it is the request's turn, or refuses the request. Messages and the starts of runs are background
 * work. Other calls, and queries, come before it.
 */
export function scheduleRequest(
  activation: Activation,
  request: CallsRequest | QueryRequest,
  respond: Respond,
  serve: () => void,
): void {
  const { shard } = activation
  const { scheduler } = shard.host.ports
  const run = () => {
    activation.queuedRequests--
    // The end of the claim answers the request.
    if (shard.phase !== 'owned') return
    try {
      serve()
    } catch (error) {
      shard.end(error)
    }
  }
  const refuse = () => {
    activation.queuedRequests--
    respond(SHED)
  }
  activation.queuedRequests++
  if (isMessage(request)) scheduler.background('messages', request.type, { run })
  else if (shard.driver?.isStart?.(request)) scheduler.background('starts', request.type, { run, refuse })
  else scheduler.call(clientOf(request), { run, refuse })
}
