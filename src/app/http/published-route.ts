/** Serves a value that a workflow has published with `ctx.publish`, once or as server-sent events. */
import { valueToJson } from '../../client/data/value-json.js'
import { createValueFormatter, END_ID, sendEvents } from './event-stream.js'
import { authorizedRun } from './operations.js'
import { wantsStream } from './request.js'
import type { RouteContext } from './route.js'
import { followPublished } from './run-operations.js'

export async function servePublished(context: RouteContext, type: string, name: string): Promise<void> {
  const { exchange, access, id } = context
  const action = { operation: 'published', id, name } as const
  await access.admit()
  await access.authorize(action)
  const format = createValueFormatter(exchange)
  // The client has seen the last event. Only the status 204 keeps an EventSource from reconnecting.
  if (exchange.request.headers.get('last-event-id') === END_ID) return exchange.sendNoContent()
  // A stream also queries first, so that an error gets its HTTP status.
  const current = await authorizedRun(context, type, id).query(name)
  exchange.admit()
  if (!wantsStream(exchange.request))
    return current === undefined ? exchange.sendNoContent() : exchange.sendJson(200, valueToJson(current))

  async function* texts() {
    for await (const reply of followPublished(context, { type, id, name }, exchange.signal)) {
      if (reply.hasChanged) yield format(reply.version, reply.value)
      if (reply.isFinal) yield `event: end\nid: ${END_ID}\ndata: {}\n\n`
    }
  }
  await sendEvents(exchange, { texts: texts(), access, action })
}
