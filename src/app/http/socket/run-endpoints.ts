/**
 * The socket requests that concern runs: starts, signals, updates, results, output, and the values of `ctx.publish`.
 *
 * The changes of one socket run in order.
 */

import { onAbort } from '../../../common/base/abort.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import { EditWriter, NO_EDIT, replacementText } from '../../model/entity/patch/edit-writer.js'
import { sizeOf } from '../../model/entity/patch/json-size.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import type { WorkflowDefinition } from '../../model/workflow/definitions/definition.js'
import type { RunOutcomeError } from '../../model/workflow/errors/run-outcome-error.js'
import { VisitorRequest } from '../../runtime/caller/visitor-request.js'
import type { Action } from '../access.js'
import { turnKeyOf } from '../admission/turns.js'
import type { Exposure } from '../expose.js'
import { authorizedRun, openOutput, publicFieldsOf } from '../operations.js'
import { operationsOf, RUN_PERMISSIONS } from '../rules.js'
import {
  cancelRun,
  type ExposedWorkflow,
  followPublished,
  prepareStart,
  publicRejection,
  queueUpdate,
  sendSignal,
} from '../run-operations.js'
import { argumentsOf, bodyOf, changeKeyOf, type OwnEndpoint, targetOf } from './endpoint.js'
import type { SocketRequest } from './request.js'
import { sleep } from './view-retries.js'

/** A wait for a result is made in steps of this length, after each of which the caller's access is checked again. */
const RESULT_WAIT_MS = 10_000
/**
 * A browser can ask for a result only once its start has been answered. So a run that it may await counts as awaited
 * for this long.
 */
const PRESUMED_WAIT_MS = 2_000
const SUCCESSOR_POLL_MS = 2_000

export function runEndpoints(workflow: WorkflowDefinition, exposure: Exposure): OwnEndpoint[] {
  const operations = operationsOf(exposure)
  const { signals = [], updates = [], published = [] } = exposure
  const { priority, labels, reuseId } = exposure
  const change = (serve: (request: SocketRequest, exposed: ExposedWorkflow) => Promise<unknown>) => ({
    permission: 'call' as const,
    isWrite: true,
    serve: (request: SocketRequest) => serve(request, { workflow, priority, labels, reuseId }),
  })
  const watch = (request: SocketRequest) => serveWatch(request, { workflow, reuseId })
  const start = change((request, exposed) =>
    serveStart(request, exposed, { mayBeAwaited: operations.includes('result') }),
  )
  const all = [
    { op: 'start', ...start },
    { op: 'cancel', ...change(serveCancel) },
    { op: 'result', serve: serveResult },
    { op: 'output', serve: serveOutput },
  ] as const
  const listed = all.filter(({ op }) => operations.some((each) => each === op))
  const startSignals = operations.includes('start') ? signals : []
  return [
    ...listed.map((endpoint) => ({ ...endpoint, permission: RUN_PERMISSIONS[endpoint.op] })),
    ...signals.map((name) => ({ op: 'signal', name, ...change(serveSignal) })),
    ...startSignals.map((name) => ({ op: 'signalWithStart', name, ...start })),
    ...updates.map((name) => ({ op: 'update', name, ...change(serveUpdate) })),
    ...published.map((name) => ({ op: 'queryRun', name, permission: 'view', serve: serveQuery }) as const),
    ...published.map((name) => ({ op: 'watchRun', name, permission: 'view', serve: watch }) as const),
  ]
}

async function serveStart(
  request: SocketRequest,
  exposed: ExposedWorkflow,
  { mayBeAwaited }: { mayBeAwaited: boolean },
): Promise<string> {
  const signalName = request.message.name
  const isIdGenerated = request.message.id === undefined && signalName === undefined
  const given = isIdGenerated ? '' : targetOf(request).id
  const key = changeKeyOf(request)
  const visitorRequest = mayBeAwaited ? visitorRequestOf(request, PRESUMED_WAIT_MS) : undefined
  const { id, start } = prepareStart(request, exposed, {
    id: given,
    body: bodyOf(request),
    signalName,
    key,
    visitorRequest,
  })
  await start()
  return id
}

function visitorRequestOf(request: SocketRequest, awaitedMs?: number): VisitorRequest {
  const client = turnKeyOf({ address: request.session.ticket.address, caller: request.access.caller })
  return new VisitorRequest(client, request, awaitedMs)
}

function serveSignal(request: SocketRequest, exposed: ExposedWorkflow): Promise<void> {
  const { id, name } = targetOf(request)
  const { question } = request.message
  return sendSignal(request, exposed, { id, name, data: bodyOf(request), question, key: changeKeyOf(request) })
}

async function serveUpdate(request: SocketRequest, exposed: ExposedWorkflow): Promise<unknown> {
  const { id, name } = targetOf(request)
  const answer = await queueUpdate(request, exposed, { id, name, data: bodyOf(request), key: changeKeyOf(request) })
  // The update is queued, so let the client's next change run now. The update's handler may be waiting for that very
  // change, such as a signal, and would otherwise never answer.
  request.hasOutcome = true
  request.releaseSuccessor()
  return answer()
}

async function serveQuery(request: SocketRequest): Promise<unknown> {
  const { type, id, name } = targetOf(request)
  await request.access.authorize(publishedActionOf(request))
  return authorizedRun(request, type, id).query(name)
}

/**
 * Watches a published value. It sends the whole value, then edits to it, and replies when the run has ended.
 *
 * Where ids are reused, it marks the end of the run with an empty list of edits, and replies only once there is a
 * successor. The client then asks again, and is authorized for that run.
 */
async function serveWatch(request: SocketRequest, { reuseId = 'never' }: ExposedWorkflow): Promise<void> {
  await request.authorizeStream(publishedActionOf(request))
  let sent: unknown
  for await (const { value, hasChanged } of followPublished(request, targetOf(request), request.signal)) {
    // The run has no value yet, but the browser still shows one, from an earlier run or from before a restore. Act as if
    // there were a successor, which makes the browser drop its value and ask again.
    if (!hasChanged && request.hasValue) return sendRunEnded(request)
    if (!hasChanged) continue
    request.hold(sizeOf(value, Number.POSITIVE_INFINITY))
    await request.untilWritable()
    await request.access.expectValid()
    const edit = request.updates === 0 ? replacementText(value) : new EditWriter().between(sent, value)
    if (edit === NO_EDIT) continue
    request.pushJson(`[${edit}]`, false)
    sent = value
  }
  if (reuseId === 'never') return
  sendRunEnded(request)
  do await sleep(request, SUCCESSOR_POLL_MS)
  while (!request.signal.aborted && !(await hasSuccessor(request, sent)))
}

/** An empty list of edits tells the browser that the run has ended, and that its value is the last one. */
function sendRunEnded(request: SocketRequest): void {
  request.pushJson('[]', false)
}

/** A successor that has already ended with the same value makes no difference to the watch. */
async function hasSuccessor(request: SocketRequest, lastValue: unknown): Promise<boolean> {
  request.session.ticket.admitCall()
  try {
    for await (const { isFinal, value } of followPublished(request, targetOf(request), request.signal)) {
      if (!isFinal || !isEqualValue(value, lastValue)) return true
    }
    return false
  } catch (error) {
    const hasOtherOwner = error instanceof RejectedError && error.code === 'FINISHED'
    if (!hasOtherOwner) throw error
    return true
  }
}

function publishedActionOf(request: SocketRequest): Action {
  const { id, name } = targetOf(request)
  const args = argumentsOf(request)
  if (args.length > 0) throw invalidArgument('the arguments', args, 'none, because a published value has no parameters')
  return { operation: 'published', id, name }
}

function serveCancel(request: SocketRequest, exposed: ExposedWorkflow): Promise<void> {
  const body = bodyOf(request) ?? null
  if (body !== null) throw invalidArgument('the body', body, 'none, because cancel takes no arguments')
  return cancelRun(request, exposed, { id: targetOf(request).id, key: changeKeyOf(request) })
}

async function serveResult(request: SocketRequest): Promise<unknown> {
  const { access, signal } = request
  const { type, id } = targetOf(request)
  const action = { operation: 'result', id } as const
  await access.authorize(action)
  // The wait may last for as long as the socket, and costs as much as a watch.
  if (!signal.aborted) onAbort(signal, request.session.ticket.admitWatch(null))
  const visitorRequest = visitorRequestOf(request)
  while (!signal.aborted) {
    const run = authorizedRun(request, type, id).forClient({ visitorRequest })
    const [outcome] = await Promise.allSettled([run.result({ timeout: RESULT_WAIT_MS })])
    if (signal.aborted) break
    await access.renew(action)
    if (outcome.status === 'fulfilled') return outcome.value
    const error = outcome.reason as HoldfastError | RejectedError | RunOutcomeError
    if (error instanceof RejectedError) throw error.code === 'NOT_FOUND' ? error : publicRejection(error)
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
