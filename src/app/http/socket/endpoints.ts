/**
 * Builds the table of endpoints from what the app exposes, and serves the endpoints of entities. Each passes the same
 * checks as its HTTP route.
 */

import type { RequestFields } from '../../../browser/protocol.js'
import { onAbort } from '../../../common/base/abort.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import { definitionOf, type EntityDefinition, handlerOf } from '../../model/entity/definition.js'
import { liveViewOf } from '../../model/entity/live/definition.js'
import { workflowOf } from '../../model/workflow/definitions/definition.js'
import { LEASE_MS } from '../../runtime/base/messages.js'
import { viewPollerOf } from '../../runtime/host/app.js'
import type { Exposure } from '../expose.js'
import { isListExposure } from '../lists/definition.js'
import { callerHandle, prepareCommand, prepareView } from '../operations.js'
import { EXPOSED_TWICE_ADVICE } from '../rules.js'
import { argumentsOf, changeKeyOf, type Endpoint, type OwnEndpoint, targetOf } from './endpoint.js'
import { listEndpoints } from './list-endpoints.js'
import { serveInput } from './live.js'
import type { SocketRequest } from './request.js'
import { runEndpoints } from './run-endpoints.js'
import { followWithRetries } from './view-retries.js'
import { sendChanges } from './watch.js'

export function endpointKey({ op, type, name }: Pick<RequestFields, 'op' | 'type' | 'name'>): string {
  return JSON.stringify([op, type, name])
}

export function endpointTable(exposures: readonly Exposure[]): Map<string, Endpoint> {
  const table = new Map<string, Endpoint>()
  for (const endpoint of exposures.flatMap(endpointsOf)) {
    const { op, type, name = op } = endpoint
    // The rule of one of the two would be ignored. Live views and inputs have no HTTP route that would show the conflict.
    if (table.has(endpointKey(endpoint)))
      throw new HoldfastError('INVALID_ARGUMENT', `${name} of ${type} is exposed twice; ${EXPOSED_TWICE_ADVICE}`)
    table.set(endpointKey(endpoint), endpoint)
  }
  return table
}

export function endpointsOf(exposure: Exposure): Endpoint[] {
  const definition = definitionOf(exposure.definition)
  const endpoints = ownEndpointsOf(definition, exposure)
  return endpoints.map((endpoint) => ({ ...endpoint, type: definition.type, rules: exposure }))
}

function ownEndpointsOf(definition: EntityDefinition, exposure: Exposure): OwnEndpoint[] {
  if (isListExposure(exposure)) return listEndpoints(exposure.list)
  if (definition.category === 'workflow') return runEndpoints(workflowOf(definition), exposure)
  return [...entityEndpoints(definition, exposure), ...liveEndpoints(definition, exposure)]
}

function entityEndpoints(definition: EntityDefinition, { commands = [], views = [] }: Exposure): OwnEndpoint[] {
  const serve = (request: SocketRequest) => serveCommand(request, definition)
  const query = (request: SocketRequest) => serveQuery(request, definition)
  const watch = (request: SocketRequest) => serveWatch(request, definition)
  const makesPresent = definition.presence !== undefined
  return [
    ...commands.map((name) => ({ op: 'call', name, permission: 'call', isWrite: true, serve }) as const),
    ...views.map((name) => ({ op: 'query', name, permission: 'view', serve: query }) as const),
    ...views.map((name) => ({ op: 'watch', name, permission: 'view', makesPresent, serve: watch }) as const),
  ]
}

function liveEndpoints(definition: EntityDefinition, { live: { views = [], input } = {} }: Exposure): OwnEndpoint[] {
  const watch = (request: SocketRequest) => serveWatch(request, definition)
  const serve = (request: SocketRequest) => serveInput(request, definition)
  return [
    ...views.map((name) => ({ op: 'live', name, permission: 'view', makesPresent: true, serve: watch }) as const),
    ...(input ? [{ op: 'input', permission: 'call', serve } as const] : []),
  ]
}

async function serveCommand(request: SocketRequest, definition: EntityDefinition): Promise<unknown> {
  const { id, name } = targetOf(request)
  const { text, issuedAt } = changeKeyOf(request)
  const args = argumentsOf(request)
  const call = prepareCommand(request, definition, { id, name, args, idempotencyKey: text, keyIssuedAt: issuedAt })
  // If the client has sent a watch before this command, the command must see its caller as present.
  if (definition.presence !== undefined) await request.session.presence.whenDelivered({ type: definition.type, id })
  try {
    return await call()
  } catch (error) {
    // The entity has stored these errors, so a retry would get them too, and the client's next command may run. They
    // cannot come from `authorize`, whose errors are converted to other codes.
    request.hasOutcome = error instanceof RejectedError || (error as HoldfastError).code === 'COMMAND_FAILED'
    throw error
  }
}

async function serveQuery(request: SocketRequest, definition: EntityDefinition): Promise<unknown> {
  const { type, id, name } = targetOf(request)
  const args = argumentsOf(request)
  const action = prepareView(request, handlerOf(definition, 'views', name), { id, args })
  await request.access.authorize(action)
  return callerHandle(request, type, id, { checkedArgs: action.checkedHash?.() }).query(name, ...args)
}

async function serveWatch(request: SocketRequest, definition: EntityDefinition): Promise<never> {
  const isLive = request.message.op === 'live'
  const { type, id, name } = targetOf(request)
  const args = argumentsOf(request)
  const declared = isLive ? liveViewOf(definition, name) : handlerOf(definition, 'views', name)
  const action = prepareView(request, declared, { id, args })
  await request.authorizeStream(action)
  admitTicks(request, definition, id)
  const target = { type, id, view: [name, ...args], isLive, checkedArgs: action.checkedHash?.() } as const
  // A live view has no value until somebody is present, so its caller is present as soon as the host admits the watch.
  if (isLive) {
    const { app, access, session, signal } = request
    await viewPollerOf(app).admit({ ...target, caller: access.caller, visitor: access.visitor, signal })
    session.presence.maybeHold(request)
  }
  return followWithRetries(request, () => sendChanges(request, target))
}

/** A named caller who watches any view of a live entity is present in it, and so makes it tick. */
function admitTicks({ access, session, signal }: SocketRequest, definition: EntityDefinition, id: string): void {
  const { type, live, presence } = definition
  if (live === undefined || access.caller === null || signal.aborted) return
  // The caller of a socket that breaks stays present until its lease has expired, and then for the grace period.
  const lingerMs = LEASE_MS + presence!.graceMs
  const release = session.ticket.admitTicks({
    name: `${type}/${id}`,
    ticksPerSecond: 1_000 / live.intervalMs,
    lingerMs,
  })
  onAbort(signal, release)
}
