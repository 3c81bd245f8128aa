/**
 * The HTTP routes of workflows and functions, under `/-/runs/NAME`. In each, `access.admit` authenticates the caller
 * and returns the body.
 *
 * A `RunContext` describes both the request and the exposed workflow, so some calls pass it for both parameters.
 */

import { valueToJson } from '../../client/data/value-json.js'
import { expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { durationMs } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { RejectedError } from '../model/entity/calls/outcome.js'
import { parseLabels } from '../model/workflow/api/labels.js'
import type { RunSummary } from '../model/workflow/api/run-types.js'
import type { RunStatus } from '../model/workflow/api/types.js'
import type { WorkflowDefinition } from '../model/workflow/definitions/definition.js'
import { RunOutcomeError } from '../model/workflow/errors/run-outcome-error.js'
import { journalToJson } from '../model/workflow/rows/journal-file.js'
import type { RunHandle } from '../runtime/caller/run.js'
import { toErrorResponse } from './errors.js'
import type { Exposure } from './expose.js'
import { authorizedRun } from './operations.js'
import { serveOutput } from './output-route.js'
import { servePublished } from './published-route.js'
import { idempotencyKeyOf, parseValue } from './request.js'
import type { Route, RouteContext, RouteDescription } from './route.js'
import { operationsOf, RUN_PERMISSIONS, type RunOperation } from './rules.js'
import { type ExposedWorkflow, prepareStart, publicRejection, queueUpdate, sendSignal } from './run-operations.js'

const WAIT_MS_MAX = 60_000
/** How long it may take to fetch the result of a run that has ended. */
const FINISHED_RESULT_MS = 10_000
const PAGE_RUNS = 100
const STEP = { type: 'string' }
const FORCE = { type: 'boolean' }
/** The JSON Schemas of the fields in the body of each repair. */
const REPAIR_FIELDS = {
  retry: { step: STEP, force: FORCE },
  restart: { step: STEP, value: {}, force: FORCE },
  override: { step: STEP, value: {} },
  complete: { step: STEP, value: {} },
}

interface RunContext extends RouteContext, ExposedWorkflow {
  readonly operations: readonly RunOperation[]
}

interface RunRoute extends Pick<Route, 'method' | 'path'>, RouteDescription {
  /** The route starts a run under the id in its path. */
  readonly choosesId?: true
  serve(context: RunContext): Promise<void>
}

export function runRoutes(workflow: WorkflowDefinition, exposure: Exposure): Route[] {
  const operations = operationsOf(exposure)
  const { signals = [], updates = [], published = [] } = exposure
  const { priority, labels, reuseId } = exposure
  const startSignals = operations.includes('start') ? signals : []
  const { type } = workflow
  const hasChosenIds = exposure.authorizeId !== undefined
  const toRoute = (
    { method, path, serve, choosesId, ...description }: RunRoute,
    permission: Route['permission'],
  ): Route => ({
    method,
    path: `/-/runs/${type}${path}`,
    type,
    permission,
    description: {
      ...description,
      operationId: `${type}.${description.operationId}`,
      isClosed: choosesId === true && !hasChosenIds,
    },
    serve: (context) => serve({ ...context, workflow, operations, priority, labels, reuseId }),
  })
  return [
    ...operations.flatMap((name) => routesOf(workflow, name).map((route) => toRoute(route, RUN_PERMISSIONS[name]))),
    ...signals.map((name) => toRoute(signalRoute(workflow, name), 'call')),
    ...startSignals.map((name) => toRoute(signalWithStartRoute(workflow, name), 'call')),
    ...updates.map((name) => toRoute(updateRoute(workflow, name), 'call')),
    ...published.map((name) => toRoute(publishedRoute(workflow, name), 'view')),
  ]
}

function routesOf({ runSchemas: { input, output } }: WorkflowDefinition, operation: RunOperation): RunRoute[] {
  const get = { method: 'GET', path: `/:id/${operation}`, operationId: operation, statuses: [200] } as const
  const start = {
    summary: 'Start a run',
    body: { value: input },
    statuses: [200, 202],
    output,
    serve: serveStart,
  } as const
  switch (operation) {
    case 'start':
      return [
        { ...start, method: 'POST', path: '', operationId: 'start', parameters: ['wait', 'Idempotency-Key'] },
        {
          ...start,
          method: 'PUT',
          path: '/:id',
          operationId: 'startWithId',
          choosesId: true,
          parameters: ['wait', 'Idempotency-Key'],
        },
      ]
    case 'result':
      return [
        { ...get, summary: 'Get the result', parameters: ['wait'], statuses: [200, 202], output, serve: serveResult },
      ]
    case 'output':
      return [
        {
          ...get,
          summary: 'Stream the output',
          parameters: ['Last-Event-ID', 'after', 'child'],
          statuses: [200, 204],
          stream: 'output',
          serve: (context) => serveOutput(context, context.workflow.type),
        },
      ]
    case 'list':
      return [
        {
          ...get,
          path: '',
          summary: 'List runs',
          parameters: ['status', 'label', 'since', 'cursor'],
          serve: serveList,
        },
      ]
    case 'describe':
      return [
        {
          ...get,
          path: '/:id',
          summary: 'Get the status and the steps',
          serve: (context) => serveRead(context, operation),
        },
      ]
    case 'history':
    case 'journal':
      return [{ ...get, summary: `Get the ${operation}`, serve: (context) => serveRead(context, operation) }]
    default:
      return [repairRoute(operation)]
  }
}

function repairRoute(
  operation: Exclude<RunOperation, 'start' | 'result' | 'output' | 'list' | 'describe' | 'history' | 'journal'>,
): RunRoute {
  const endsRun = operation === 'cancel' || operation === 'terminate'
  const takesForce = operation === 'retry' || operation === 'restart'
  return {
    method: 'POST',
    path: `/:id/${operation}`,
    operationId: operation,
    summary: `Call run.${operation}()`,
    ...(!endsRun && { body: { jsonSchema: { type: 'object', properties: REPAIR_FIELDS[operation] } } }),
    statuses: [200],
    async serve({ app, exchange, access, workflow, id }) {
      const input = parseValue('the body', await access.admit()) ?? {}
      // Destructuring a long string or array would create a property for each element.
      if (Object.getPrototypeOf(input) !== Object.prototype) throw invalidArgument('the body', input, 'a JSON object')
      const fields = endsRun ? [] : Object.keys(REPAIR_FIELDS[operation])
      const surplus = Object.keys(input).find((name) => !fields.includes(name))
      if (surplus !== undefined) throw invalidArgument('a field of the body', surplus, fields.join(', ') || 'none')
      const { value, ...named } = input as { step: string; value?: unknown; force?: boolean }
      if (takesForce) expectOptions(named, { step: 'a string or undefined', force: 'true or false or undefined' })
      else if (!endsRun) expectOptions(named, { step: 'a string' })
      const call = () => {
        const run = authorizedRun({ app, access }, workflow.type, id)
        if (endsRun) return run[operation]()
        if (operation === 'retry') return run.retry(named.step, { force: named.force })
        if (operation === 'restart') return run.restart(named.step, { value, force: named.force })
        return run[operation](named.step, value)
      }
      await exchange.sendJson(200, (await access.change<unknown>({ operation, id, input }, call)) ?? null)
    },
  }
}

function signalRoute({ runSchemas }: WorkflowDefinition, name: string): RunRoute {
  const schema = runSchemas.signals.get(name)
  return {
    method: 'POST',
    path: `/:id/signals/${name}`,
    operationId: `signal.${name}`,
    summary: `Send the signal ${name}`,
    parameters: ['Idempotency-Key', 'question'],
    body: { value: schema },
    statuses: [204],
    async serve(context) {
      const { exchange, access, id, query } = context
      const data = parseValue('the body', await access.admit())
      const question = query.get('question') ?? undefined
      await sendSignal(context, context, { id, name, data, question, key: requestKeyOf(context) })
      await exchange.sendNoContent()
    },
  }
}

function signalWithStartRoute({ runSchemas: { input, output, signals } }: WorkflowDefinition, name: string): RunRoute {
  return {
    method: 'POST',
    path: `/:id/signal-with-start/${name}`,
    operationId: `signalWithStart.${name}`,
    choosesId: true,
    summary: `Send the signal ${name}, and first start the run if it does not exist`,
    parameters: ['wait', 'Idempotency-Key'],
    body: { fields: { input, data: signals.get(name) } },
    statuses: [200, 202],
    output,
    serve: (context) => serveStart(context, name),
  }
}

function updateRoute({ runSchemas }: WorkflowDefinition, name: string): RunRoute {
  const { input, output } = runSchemas.updates.get(name) ?? {}
  return {
    method: 'POST',
    path: `/:id/updates/${name}`,
    operationId: `update.${name}`,
    summary: `Send the update ${name}, and get its answer`,
    parameters: ['wait', 'Idempotency-Key'],
    body: { value: input },
    statuses: [200],
    output,
    async serve(context) {
      const { exchange, access, id, query } = context
      const data = parseValue('the body', await access.admit())
      const waitMs = query.has('wait') ? Math.max(1, waitMsOf(context)) : undefined
      const answer = await queueUpdate(context, context, { id, name, data, key: requestKeyOf(context) })
      await exchange.sendJson(200, valueToJson((await answer(waitMs)) ?? null))
    },
  }
}

function publishedRoute({ type, runSchemas }: WorkflowDefinition, name: string): RunRoute {
  return {
    method: 'GET',
    path: `/:id/published/${name}`,
    operationId: `published.${name}`,
    summary: `Query or watch the published value ${name}`,
    statuses: [200, 204],
    output: runSchemas.published.get(name),
    stream: 'view',
    serve: (context) => servePublished(context, type, name),
  }
}

async function serveStart(context: RunContext, signalName?: string): Promise<void> {
  const { exchange, access, workflow } = context
  const body = parseValue('the body', await access.admit())
  const waitMs = waitMsOf(context)
  const visitorRequest = waitMs > 0 ? exchange.visitorRequest : undefined
  const { id, start } = prepareStart(context, context, {
    id: context.id,
    body,
    signalName,
    key: requestKeyOf(context),
    visitorRequest,
  })
  if (waitMs > 0) {
    if (!context.operations.includes('result'))
      throw new HoldfastError('PERMISSION_DENIED', `the results of ${workflow.type} are not exposed; omit wait`)
    await access.expectValid('view')
    await access.authorize({ operation: 'result', id })
  }
  const run = await start()
  exchange.headers.Location = `${context.basePath}/-/runs/${workflow.type}/${encodeURIComponent(id)}/result`
  if (waitMs === 0) return exchange.sendJson(202, { id })
  // The run has started, so an error in waiting for it must not tell the client that nothing has happened.
  await sendResult(context, run, waitMs).catch(() => exchange.sendJson(202, { id }))
}

async function serveResult(context: RunContext): Promise<void> {
  const { app, exchange, access, workflow, id } = context
  await access.admit()
  const waitMs = waitMsOf(context)
  await access.authorize({ operation: 'result', id }, { waitMs })
  const run = authorizedRun({ app, access }, workflow.type, id)
  if (waitMs > 0) return sendResult(context, run, waitMs)
  const status = await run.readStatus()
  return status === 'running' ? exchange.sendJson(202, { id }) : sendResult(context, run)
}

async function sendResult(
  { exchange, access }: RunContext,
  run: RunHandle,
  timeout = FINISHED_RESULT_MS,
): Promise<void> {
  const { id } = run
  const { visitorRequest } = exchange
  exchange.beginWait()
  const [outcome] = await Promise.allSettled([
    exchange.unlessInterrupted(run.forClient({ visitorRequest }).result({ timeout })),
  ])
  // The caller may have lost its access while it was waiting.
  await access.renew({ operation: 'result', id }, 'view')
  if (outcome.status === 'fulfilled') return exchange.sendJson(200, valueToJson(outcome.value ?? null))
  const error = outcome.reason as HoldfastError | RejectedError | RunOutcomeError
  if (exchange.signal.aborted || error.code === 'DEADLINE_EXCEEDED') return exchange.sendJson(202, { id })
  const isAboutRun = error instanceof RunOutcomeError || (error instanceof RejectedError && error.code !== 'NOT_FOUND')
  if (!isAboutRun) throw error
  const { body } = toErrorResponse(error instanceof RejectedError ? publicRejection(error) : error)
  return exchange.sendJson(409, { ...body, mayHaveBeenApplied: exchange.request.method !== 'GET' })
}

async function serveRead(
  { app, exchange, access, workflow, id }: RunContext,
  operation: 'describe' | 'history' | 'journal',
) {
  await access.admit()
  await access.authorize({ operation, id }, { waitMs: 0 })
  const run = authorizedRun({ app, access }, workflow.type, id)
  const body = operation === 'journal' ? journalToJson(await run.journal()) : valueToJson(await run[operation]())
  await exchange.sendJson(200, body)
}

async function serveList({ app, exchange, access, workflow, query }: RunContext): Promise<void> {
  await access.admit()
  const labels = parseLabels(query.getAll('label'))
  await access.authorize({ operation: 'list', id: '', input: labels ?? {} })
  const { status, since, cursor } = Object.fromEntries(query)
  const page = app.listRuns({
    workflow: workflow.type,
    status: status as RunStatus | undefined,
    labels,
    since: since === undefined ? undefined : Number(since),
    after: cursor === undefined ? undefined : parseRunCursor(cursor),
    limit: PAGE_RUNS,
  })
  const runs = await Array.fromAsync(page)
  const last = runs[PAGE_RUNS - 1]
  await exchange.sendJson(200, { runs, cursor: last === undefined ? null : `${last.updatedAt}:${last.id}` })
}

function parseRunCursor(cursor: string): Pick<RunSummary, 'id' | 'updatedAt'> {
  const [, updatedAt, id] = /^(\d+):(.+)$/s.exec(cursor) ?? []
  if (id === undefined) throw invalidArgument('cursor', cursor, 'the "cursor" of the previous page')
  return { id, updatedAt: Number(updatedAt) }
}

function requestKeyOf({ exchange, access }: RunContext): { text: string } | undefined {
  const text = idempotencyKeyOf(exchange.request, access)
  return text === undefined ? undefined : { text }
}

function waitMsOf({ query }: RunContext): number {
  return durationMs('wait', query.get('wait') ?? 0, { maxMs: WAIT_MS_MAX })
}
