/**
 * The HTTP route of a *list* (an exposed part of an index). It returns one page, or streams it as server-sent events.
 */
import { valueToJson } from '../../../client/data/value-json.js'
import type { ViewChange } from '../../runtime/caller/view-change.js'
import { viewPollerOf } from '../../runtime/host/app.js'
import { sendStream } from '../event-stream.js'
import { parseArguments, wantsStream } from '../request.js'
import type { Route, RouteContext } from '../route.js'
import type { ListDefinition } from './definition.js'
import { prepareList, splitListArguments } from './operations.js'

export function listRoute(list: ListDefinition): Route {
  const { type } = list.definition
  return {
    method: 'GET',
    path: `/-/lists/${type}/${list.name}`,
    type,
    permission: 'view',
    description: {
      operationId: `${type}.list.${list.name}`,
      summary: `Query or watch a page of the list ${list.name}`,
      parameters: ['cursor'],
      viewArguments: list.schemas,
      statuses: [200],
      stream: 'view',
    },
    serve: (context) => serveList(context, list),
  }
}

async function serveList(context: RouteContext, list: ListDefinition): Promise<void> {
  const { app, exchange, access, query } = context
  await access.admit()
  // The cursor is in the parameter `cursor`, or in a `{ cursor }` at the end of `args`. A client that does not know how
  // many arguments the list takes cannot split that object off, so the server does.
  const { args, cursor } = splitListArguments(list, parseArguments('args', query.get('args') ?? ''))
  const { action, target, read } = await prepareList(context, list, { args, cursor: query.get('cursor') ?? cursor })
  await access.authorize(action)
  // A stream also reads first, so that an error gets its HTTP status.
  const page = await read()
  exchange.admit()
  if (!wantsStream(exchange.request)) return exchange.sendJson(200, valueToJson(page))
  const watcher = { caller: access.caller, visitor: access.visitor, signal: exchange.signal }
  const updates = valuesOf(viewPollerOf(app).watch({ ...target, ...watcher }))
  return sendStream(exchange, { updates, access, action })
}

/** A list has no revision, so its events are just counted. A stream that resumes starts with the current page. */
async function* valuesOf(changes: AsyncIterable<ViewChange>) {
  let update = { revision: 0, value: undefined as unknown }
  for await (const change of changes) {
    for (const { value } of change.valuesAfter(update.value)) {
      update = { revision: update.revision + 1, value }
      yield update
    }
  }
}
