/** Makes long polls cancellable. These are requests that a host answers only once it has news, as for a watch. */
import { onAbort } from '../../../common/base/abort.js'
import type { Success } from '../base/messages.js'
import type { PendingRequest, RequestTracker } from './requests.js'

export interface PollContext {
  readonly requests: RequestTracker
  /** One cancel function for each poll in flight. */
  readonly polls: Set<() => void>
  isClosed: boolean
}

/** Waits for the reply to a poll. Returns null if the signal aborts or the app closes first. */
export async function awaitPoll<Reply = Success>(
  { polls }: PollContext,
  signal: AbortSignal | undefined,
  poll: PendingRequest,
): Promise<Reply | null> {
  const end = () => poll.resolve(null)
  polls.add(end)
  const unlisten = onAbort(signal, end)
  try {
    return (await poll.promise) as Reply | null
  } finally {
    polls.delete(end)
    unlisten()
  }
}
