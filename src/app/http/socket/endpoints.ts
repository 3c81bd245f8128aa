/** The requests that a socket accepts. Each passes the same checks as its HTTP route. */
import type { RequestFields } from '../../../browser/protocol.js'
import type { AppVerb } from '../../../common/access/permissions.js'
import { onAbort } from '../../../common/base/abort.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { definitionOf, type EntityDefinition, expectId, handlerOf } from '../../model/entity/definition.js'
import { liveViewOf } from '../../model/entity/live/definition.js'
import { messageOf, RejectedError } from '../../model/entity/outcome.js'
import { sizeOf } from '../../model/entity/patch/diff.js'
import { type WorkflowDefinition, workflowOf } from '../../model/workflow/definition.js'
import { DEFAULT_OPERATIONS, type ExposeOptions, type Exposure, RUN_PERMISSIONS } from '../expose.js'
import {
  callerHandle,
  openOutput,
  prepareCommand,
  prepareStart,
  prepareView,
  publicFieldsOf,
  publicRunError,
  sendSignal,
} from '../operations.js'
import { expectArguments, scopedKey, valueFromClient } from '../request.js'
import { serveInput } from './live.js'
import type { SocketRequest } from './request.js'
import { followWithRetries } from './view-retries.js'
import { sendChanges } from './watch.js'

/** An older key would make an entity search much of its log. */
const KEY_AGE_MS_MAX = 120_000
/** The servers' estimates of the cluster's time differ a little. A key's time becomes the entity's, so this is tight. */
const KEY_AHEAD_MS_MAX = 100
/** A wait for a result cannot be interrupted, so it is made in steps of this length. */
const RESULT_WAIT_MS = 10_000

/** One kind of request to one exposed name. */
export interface Endpoint extends ExposeOptions {
  readonly op: string
  readonly type: string
  readonly name?: string
  readonly permission: AppVerb
  /** A change waits for the one that it names as its predecessor. */
  readonly isChange?: boolean
  /** The request is a watch of an entity that tracks presence. */
  readonly makesPresent?: boolean
  /** Gets a request that has been admitted, and returns its reply. */
  serve(request: SocketRequest): Promise<unknown>
}

export function endpointKey({ op, type, name }: Pick<RequestFields, 'op' | 'type' | 'name'>): string {
  return JSON.stringify([op, type, name])
}

export function endpointsOf(exposure: Exposure): Endpoint[] {
  const definition = definitionOf(exposure.definition)
  const endpoints =
    definition.category === 'workflow'
      ? runEndpoints(workflowOf(definition), exposure)
      : [...entityEndpoints(definition, exposure), ...liveEndpoints(definition, exposure)]
  return endpoints.map((endpoint) => ({ ...endpoint, type: definition.type, authorize: exposure.authorize }))
}

type OwnEndpoint = Omit<Endpoint, 'type'>

function entityEndpoints(definition: EntityDefinition, { commands = [], views = [] }: Exposure): OwnEndpoint[] {
  const serve = (request: SocketRequest) => serveCommand(request, definition)
  const query = (request: SocketRequest) => serveQuery(request, definition)
  const watch = (request: SocketRequest) => serveWatch(request, definition)
  const makesPresent = definition.presence !== undefined
  return [
    ...commands.map((name) => ({ op: 'call', name, permission: 'call', isChange: true, serve }) as const),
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

function runEndpoints(workflow: WorkflowDefinition, exposure: Exposure): OwnEndpoint[] {
  const { operations = DEFAULT_OPERATIONS, signals = [] } = exposure
  const all = [
    { op: 'start', isChange: true, serve: (request: SocketRequest) => serveStart(request, workflow, exposure) },
    { op: 'cancel', isChange: true, serve: serveCancel },
    { op: 'result', serve: serveResult },
    { op: 'output', serve: serveOutput },
  ] as const
  const exposed = all.filter(({ op }) => operations.some((each) => each === op))
  const serve = (request: SocketRequest) => serveSignal(request, workflow)
  return [
    ...exposed.map((endpoint) => ({ ...endpoint, permission: RUN_PERMISSIONS[endpoint.op] })),
    ...signals.map((name) => ({ op: 'signal', name, permission: 'call', isChange: true, serve }) as const),
  ]
}

async function serveCommand(request: SocketRequest, definition: EntityDefinition): Promise<unknown> {
  const { id, name } = targetOf(request)
  const { text, issuedAt } = keyOf(request)
  const args = argumentsOf(request)
  const call = await prepareCommand(request, definition, { id, name, args, idempotencyKey: `${text}@${issuedAt}` })
  if (definition.presence !== undefined) await request.session.presence.whenDelivered({ type: definition.type, id })
  try {
    return await call()
  } catch (error) {
    // The entity commits these errors. `authorize` cannot cause them, because its own are converted.
    request.hasOutcome = error instanceof RejectedError || (error as HoldfastError).code === 'COMMAND_FAILED'
    throw error
  }
}

async function serveQuery(request: SocketRequest, definition: EntityDefinition): Promise<unknown> {
  const { type, id, name } = targetOf(request)
  const args = argumentsOf(request)
  const action = await prepareView(request, handlerOf(definition, 'views', name), { id, args })
  await request.access.authorize(action)
  return callerHandle(request, type, id).query(name, ...args)
}

async function serveWatch(request: SocketRequest, definition: EntityDefinition): Promise<never> {
  const isLive = request.message.op === 'live'
  const { type, id, name } = targetOf(request)
  const args = argumentsOf(request)
  const declared = isLive ? liveViewOf(definition, name) : handlerOf(definition, 'views', name)
  const action = await prepareView(request, declared, { id, args })
  await request.authorizeStream(action)
  const view = [name, ...args] as const
  request.session.presence.hold(request)
  const follow = () => sendChanges(request, { type, id, view, isLive })
  return followWithRetries(request, follow)
}

async function serveStart(request: SocketRequest, workflow: WorkflowDefinition, { priority }: Exposure) {
  const given = request.message.id === undefined ? '' : targetOf(request).id
  const key = keyOf(request).text
  const { id, start } = await prepareStart(request, workflow, { id: given, body: bodyOf(request), key, priority })
  await start()
  return id
}

function serveSignal(request: SocketRequest, workflow: WorkflowDefinition): Promise<void> {
  const { id, name } = targetOf(request)
  return sendSignal(request, workflow, { id, name, data: bodyOf(request), key: keyOf(request).text })
}

function serveCancel(request: SocketRequest): Promise<void> {
  const { type, id } = targetOf(request)
  return request.access.change({ operation: 'cancel', id, input: {} }, () => request.app.getRun(type, id).cancel())
}

async function serveResult(request: SocketRequest): Promise<unknown> {
  const { app, access, signal } = request
  const { type, id } = targetOf(request)
  const action = { operation: 'result', id } as const
  await access.authorize(action)
  while (!signal.aborted) {
    const [outcome] = await Promise.allSettled([app.getRun(type, id).result({ timeout: RESULT_WAIT_MS })])
    await access.renew(action)
    if (outcome.status === 'fulfilled') return outcome.value
    const error = outcome.reason as HoldfastError | RejectedError
    if (error instanceof RejectedError) throw error.code === 'NOT_FOUND' ? error : publicRunError(error)
    if (error.code !== 'DEADLINE_EXCEEDED') throw error
  }
  return undefined
}

async function serveOutput(request: SocketRequest): Promise<void> {
  const { access, signal, message } = request
  const { type, id } = targetOf(request)
  await request.authorizeStream({ operation: 'output', id })
  const { position: after, child } = message
  if (child !== undefined && typeof child !== 'string') throw invalidArgument('child', child, 'a string')
  const { batches, links } = await openOutput(request, type, { id, after, child, signal })
  for await (const { events } of batches) {
    const body = events.map((event) =>
      event.type === 'chunk' ? event : { type: event.type, position: event.position, ...publicFieldsOf(event, links) },
    )
    if (body.length === 0) continue
    request.hold(sizeOf(body, Number.POSITIVE_INFINITY))
    await access.expectValid()
    if (request.session.wire.isCongested) await pushWhenWritable(request, body)
    else request.push({ body })
    request.hold(0)
  }
}

function pushWhenWritable(request: SocketRequest, body: unknown): Promise<void> {
  return new Promise((resolve) => {
    if (request.signal.aborted) return resolve()
    const unlisten = onAbort(request.signal, () => resolve())
    request.whenWritable(() => {
      request.push({ body })
      unlisten()
      resolve()
    })
  })
}

/** The type and name have matched an endpoint, so only the id is left to validate. */
function targetOf({ message: { type, id, name } }: SocketRequest): { type: string; id: string; name: string } {
  expectId('the id', id)
  return { type, id: id!, name: name! }
}

function bodyOf({ message }: SocketRequest): unknown {
  try {
    return valueFromClient(message.body)
  } catch (error) {
    throw new HoldfastError('INVALID_ARGUMENT', `the body can't be read: ${messageOf(error)}`)
  }
}

function argumentsOf(request: SocketRequest): unknown[] {
  return expectArguments('the body', bodyOf(request))
}

/** Validates the key of a change. The text that it returns is the caller's own. */
function keyOf({ message: { key }, access }: SocketRequest): { text: string; issuedAt: number } {
  const time = typeof key === 'string' ? /^[\w-]{1,64}@(\d{1,15})$/.exec(key)?.[1] : undefined
  if (time === undefined) throw invalidArgument('the key', key, 'text@time, with the time of a frame from the server')
  const ageMs = access.shared.nowMs() - Number(time)
  if (ageMs < -KEY_AHEAD_MS_MAX) throw new HoldfastError('UNAVAILABLE', "the key's time is in the future; try again")
  if (ageMs > KEY_AGE_MS_MAX) throw new HoldfastError('OUTCOME_UNKNOWN', 'the key is over two minutes old')
  return { text: scopedKey(key!, access.caller), issuedAt: Number(time) }
}
