import { valueToJson } from '../../client/data/value-json.js'
import { invalidArgument } from '../../common/base/arguments.js'
import type { EntityDefinition } from '../entity/definition.js'
import { validateArguments } from '../entity/schema.js'
import { STREAM_MODES, sendStream } from './event-stream.js'
import type { Exposure } from './expose.js'
import { validateCopy } from './hooks.js'
import { idempotencyKeyOf, lastEventId, parseArguments, wantsStream } from './request.js'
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
      body: { arguments: definition.commandSchemas.get(name) },
      statuses: [200],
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
      parameters: ['args', 'mode'],
      statuses: [200],
      stream: 'view',
    },
    serve: (context) => serveView(context, type, name),
  })
  return [...commands.map(commandRoute), ...views.map(viewRoute)]
}

async function serveCommand({ app, exchange, access, id }: RouteContext, definition: EntityDefinition, name: string) {
  const args = parseArguments('the body', await access.admit())
  // The host gets the original arguments and validates them itself. Doing it here too spares it a commit for bad input.
  const schemas = definition.commandSchemas.get(name)
  const input = await validateCopy(exchange.shared, args, (copy) => validateArguments(name, schemas, copy))
  const { caller } = access
  const idempotencyKey = idempotencyKeyOf(exchange.request, caller)
  const handle = app.entity(definition.type, id).withOptions({ idempotencyKey })
  const call = () => (caller === null ? handle : handle.as(caller))[name]!(...args)
  const reply = await access.change({ operation: 'command', id, name, input }, call)
  await exchange.sendJson(200, valueToJson(reply ?? null))
}

async function serveView({ app, exchange, access, id, query }: RouteContext, type: string, name: string) {
  const action = { operation: 'view', id, name } as const
  await access.admit()
  await access.authorize(action)
  const mode = STREAM_MODES.find((it) => it === (query.get('mode') ?? 'values'))
  if (mode === undefined) throw invalidArgument('mode', query.get('mode'), 'values, patches or splices')
  const view = [name, access.caller, ...parseArguments('args', query.get('args') ?? '')] as const
  const handle = app.entity(type, id)
  if (!wantsStream(exchange.request)) {
    const value = await handle.query(...view)
    exchange.admit()
    return exchange.sendJson(200, valueToJson(value))
  }
  const from = lastEventId(exchange.request)
  // Query first, so that an error gets its HTTP status. A resumed watch would report nothing until the view changes.
  await handle.query(...view)
  await sendStream(exchange, { updates: handle.watch({ view, from, signal: exchange.signal }), mode, access, action })
}
