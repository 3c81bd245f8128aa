/**
 * The HTTP routes of an exposed entity type: a POST for each command, and a GET for each view, which can also be
 * watched as server-sent events. In each route, `access.admit` authenticates the caller and returns the body, and
 * `exchange.admit` checks that the server has memory for the response.
 */
import { valueToJson } from '../../client/data/value-json.js'
import { MissingEntityError } from '../model/entity/calls/outcome.js'
import { type EntityDefinition, handlerOf } from '../model/entity/definition.js'
import { requiresEntity } from '../model/entity/lifecycle/existence.js'
import { sendStream } from './event-stream.js'
import type { Exposure } from './expose.js'
import { callerHandle, prepareCommand, prepareView } from './operations.js'
import { idempotencyKeyOf, parseArguments, wantsStream } from './request.js'
import type { Route, RouteContext } from './route.js'

export function entityRoutes(definition: EntityDefinition, { commands = [], views = [] }: Exposure): Route[] {
  const { type } = definition
  const commandRoute = (name: string): Route => ({
    method: 'POST',
    path: `/${type}/:id/${name}`,
    type,
    permission: 'call',
    description: {
      operationId: `${type}.call.${name}`,
      summary: `Call the command ${name}`,
      parameters: ['Idempotency-Key'],
      body: { arguments: definition.commandSchemas.get(name) ?? [] },
      statuses: requiresEntity(definition, name) ? [200, 404] : [200],
    },
    serve: (context) => serveCommand(context, definition, name),
  })
  const viewRoute = (name: string): Route => ({
    method: 'GET',
    path: `/${type}/:id/${name}`,
    type,
    permission: 'view',
    description: {
      operationId: `${type}.query.${name}`,
      summary: `Query or watch the view ${name}`,
      viewArguments: handlerOf(definition, 'views', name).schemas ?? [],
      statuses: requiresEntity(definition) ? [200, 404] : [200],
      stream: 'view',
    },
    serve: (context) => serveView(context, definition, name),
  })
  return [...commands.map(commandRoute), ...views.map(viewRoute)]
}

async function serveCommand(context: RouteContext, definition: EntityDefinition, name: string) {
  const { exchange, access, id } = context
  const args = parseArguments('the body', await access.admit())
  const idempotencyKey = idempotencyKeyOf(exchange.request, access)
  const call = prepareCommand(context, definition, { id, name, args, idempotencyKey })
  await exchange.sendJson(200, valueToJson((await call()) ?? null))
}

async function serveView(context: RouteContext, definition: EntityDefinition, name: string) {
  const { exchange, access, id, query } = context
  await access.admit()
  const args = parseArguments('args', query.get('args') ?? '')
  const action = prepareView(context, handlerOf(definition, 'views', name), { id, args })
  await access.authorize(action)
  const view = [name, ...args] as const
  const handle = callerHandle(context, definition.type, id, { checkedArgs: action.checkedHash?.() })
  if (!wantsStream(exchange.request)) {
    const value = await handle.query(...view)
    exchange.admit()
    return exchange.sendJson(200, valueToJson(value))
  }
  // Query first, so that an error gets its HTTP status. After a 404 an EventSource would give up, and miss the creation.
  await handle.query(...view).catch((error: unknown) => {
    if (!(error instanceof MissingEntityError)) throw error
  })
  // A stream that resumes ignores Last-Event-ID, because every watch starts with the current value. After a restore
  // from a backup, that id may even be a revision that the entity has not reached.
  const options = { signal: exchange.signal, visitor: exchange.ticket.visitor }
  await sendStream(exchange, { updates: handle.watch(view, options), access, action })
}
