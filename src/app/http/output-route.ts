/** Serves a run's output as server-sent events. */
import { valueToJson } from '../../client/data/value-json.js'
import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { OutputBatch } from '../host/caller/output.js'
import type { RunHandle } from '../host/caller/run.js'
import type { OutputEvent, Run } from '../host/run-types.js'
import { HttpError } from './errors.js'
import { sendEvents } from './event-stream.js'
import type { RouteContext } from './route.js'

/** The id of the last event. An EventSource reconnects whenever a response ends, until it gets the status 204. */
const END_ID = 'end'
/** Child runs are nested at most this deep. */
const LINKS_MAX = 16

export async function serveOutput(context: RouteContext, workflow: string): Promise<void> {
  try {
    await streamOutput(context, workflow)
  } catch (error) {
    // After a server error, an EventSource would ask for the deleted events again forever.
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
  if (after === END_ID) return exchange.sendNoContent()
  const links = query.get('child')?.split('.', LINKS_MAX + 1) ?? []
  let run = app.getRun(workflow, id)
  for (const link of links) run = app.getRun(...(await exchange.unlessInterrupted(childAt(run, link))))
  const batches = (run as RunHandle).outputBatches({ after, signal: exchange.signal })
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

/** Finds a child in its parent's stream. A client can thus reach only the descendants of a run that it may read. */
async function childAt(parent: Run, link: string): Promise<[workflow: string, id: string]> {
  const event = await (parent as RunHandle).outputEventAt(link)
  if (event?.type !== 'child') throw invalidArgument('child', link, 'the field "child" of an event of this stream')
  return [event.workflow, event.id]
}

/** Consecutive chunks of a step share one event, because its framing is several times the size of a token. */
function formatBatch({ events, endedAs }: OutputBatch, links: readonly string[]): string {
  let text = ''
  let chunks: unknown[] = []
  for (const [index, event] of events.entries()) {
    if (event.type !== 'chunk') {
      text += `event: ${event.type}\n${formatEvent(event.position, fieldsOf(event, links))}`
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

function fieldsOf(event: Exclude<OutputEvent, { type: 'chunk' }>, links: readonly string[]): object {
  const { step, position } = event
  return event.type === 'reset' ? { step } : { step, item: event.item, child: [...links, position].join('.') }
}

function formatEvent(id: string, data: object): string {
  return `id: ${id}\ndata: ${JSON.stringify(data)}\n\n`
}
