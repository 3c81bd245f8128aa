/**
 * Serves a run's output as server-sent events. `links` is the path from the authorized run to the descendant whose
 * output is read, and is empty for the run itself.
 */
import { valueToJson } from '../../client/data/value-json.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { OutputBatch } from '../runtime/caller/output.js'
import { HttpError } from './errors.js'
import { END_ID, sendEvents } from './event-stream.js'
import { openOutput, publicFieldsOf } from './operations.js'
import type { RouteContext } from './route.js'

export async function serveOutput(context: RouteContext, workflow: string): Promise<void> {
  try {
    await streamOutput(context, workflow)
  } catch (error) {
    // `COMPACTED` means that the requested events have been deleted. As a server error, it would make an EventSource
    // ask for them again forever. The status 410 stops it.
    const isGone = error instanceof HoldfastError && error.code === 'COMPACTED'
    throw isGone ? new HttpError(410, error.code, error.message) : error
  }
}

async function streamOutput({ app, exchange, access, id, query }: RouteContext, workflow: string): Promise<void> {
  const action = { operation: 'output', id } as const
  await access.admit()
  await access.authorize(action)
  // A browser keeps the URL when it reconnects, so the header is the newer of the two.
  const after = exchange.request.headers.get('last-event-id') || query.get('after') || undefined
  // The client has seen the last event. Only the status 204 keeps an EventSource from reconnecting.
  if (after === END_ID) return exchange.sendNoContent()
  const child = query.get('child') ?? undefined
  exchange.beginWait()
  const { batches, links } = await exchange.unlessInterrupted(
    openOutput({ app, access }, workflow, { id, after, child, signal: exchange.signal }),
  )
  // Read first, so that an error gets its HTTP status.
  const first = await batches.next()
  async function* texts() {
    if (!first.done) yield formatBatch(first.value, links)
    for await (const batch of batches) yield formatBatch(batch, links)
  }
  if (exchange.request.method === 'HEAD') exchange.interrupt()
  exchange.stream = 'output'
  await sendEvents(exchange, { texts: texts(), access, action })
}

/**
 * Consecutive chunks of a step share one event, because a chunk is often one word, and far smaller than an event's
 * framing.
 */
function formatBatch({ events, endedAs }: OutputBatch, links: readonly string[]): string {
  let text = ''
  let chunks: unknown[] = []
  for (const [index, event] of events.entries()) {
    if (event.type !== 'chunk') {
      text += `event: ${event.type}\n${formatEvent(event.position, publicFieldsOf(event, links))}`
      continue
    }
    chunks.push(valueToJson(event.chunk))
    const next = events[index + 1]
    if (next?.type === 'chunk' && next.step === event.step) continue
    text += formatEvent(event.position, { step: event.step, chunks })
    chunks = []
  }
  return endedAs === undefined ? text : `${text}event: end\n${formatEvent(END_ID, { status: endedAs })}`
}

function formatEvent(id: string, data: object): string {
  return `id: ${id}\ndata: ${JSON.stringify(data)}\n\n`
}
