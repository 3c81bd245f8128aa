import type { ClientError } from './errors.js'
import type { RequestFields } from './protocol.js'
import type { Requests } from './requests.js'
import type { RemoteOutputEvent, RemoteOutputOptions } from './types.js'

/** A reader that lags by this many events ends its request, and makes another once it has caught up. */
const BUFFERED_EVENTS_MAX = 1_000

/** Implements `output` of a run. Each attempt resumes after the last event that has arrived. */
export async function* readOutput(
  requests: Requests,
  run: Pick<RequestFields, 'type' | 'id'>,
  { after, child, signal }: RemoteOutputOptions = {},
): AsyncGenerator<RemoteOutputEvent> {
  let position = after
  let yieldedPosition = after
  let { callersEnded } = requests.connection
  let buffered: RemoteOutputEvent[] = []
  let end: { error?: ClientError } | undefined
  let stop: (() => void) | undefined
  let wake = () => {}
  const onAbort = () => wake()
  const finish = (how: { error?: ClientError }) => {
    end = how
    wake()
  }
  const request = () =>
    requests.add({
      fields: () => ({ op: 'output', ...run, position, child }),
      onUpdate({ body }) {
        buffered = buffered.concat(body as RemoteOutputEvent[])
        position = buffered.at(-1)?.position ?? position
        wake()
        if (buffered.length < BUFFERED_EVENTS_MAX) return
        stop?.()
        stop = undefined
      },
      onReply: () => finish({}),
      onError: (error) => finish({ error }),
    })
  signal?.addEventListener('abort', onAbort)
  try {
    while (!signal?.aborted) {
      // The next user of the page may not be allowed to read what has arrived for the last.
      if (callersEnded !== requests.connection.callersEnded) {
        callersEnded = requests.connection.callersEnded
        stop?.()
        stop = undefined
        end = undefined
        buffered = []
        position = yieldedPosition
      }
      const event = buffered.shift()
      if (event !== undefined) {
        yieldedPosition = event.position
        yield event
      } else if (end?.error !== undefined) throw end.error
      else if (end !== undefined) return
      else {
        stop ??= request()
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
    }
  } finally {
    signal?.removeEventListener('abort', onAbort)
    stop?.()
  }
}
