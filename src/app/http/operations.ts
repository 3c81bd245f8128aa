/**
 * What clients can do with entities and with the output of runs. HTTP routes and sockets share this.
 *
 * A run's output stream has an event for each child run that it starts. A *link* is the position of such an event. A
 * client names a descendant by the links that lead to it, joined with dots, and never learns its id.
 */

import { invalidArgument } from '../../common/base/arguments.js'
import type { App } from '../model/app-types.js'
import type { EntityDefinition } from '../model/entity/definition.js'
import type { ViewDefinition } from '../model/entity/views/view.js'
import type { OutputEvent, OutputOptions } from '../model/workflow/api/run-types.js'
import type { AnyHandleOptions } from '../runtime/caller/handle.js'
import type { OutputBatch } from '../runtime/caller/output.js'
import type { RunHandle } from '../runtime/caller/run.js'
import type { Access, Action } from './access.js'
import { type ParsedArguments, validateClientArguments } from './inputs.js'

/** Child runs are nested at most this deep. */
const LINKS_MAX = 16

export interface OperationContext {
  readonly app: App
  /** The request's access, on which `admit` has already been called. */
  readonly access: Access
}

interface CommandRequest extends Pick<AnyHandleOptions, 'idempotencyKey' | 'keyIssuedAt'> {
  readonly id: string
  readonly name: string
  readonly args: unknown[]
}

/** Validates a command's arguments, and returns a function that authorizes and makes the call. */
export function prepareCommand(
  { app, access }: OperationContext,
  definition: EntityDefinition,
  { id, name, args, idempotencyKey, keyIssuedAt }: CommandRequest,
): () => Promise<unknown> {
  // The host gets the original arguments and validates them itself. Doing it here too spares it a commit for bad input.
  const parsed = validateClientArguments(access, { name, schemas: definition.commandSchemas.get(name) }, args)
  const call = () => {
    const options = { idempotencyKey, keyIssuedAt, checkedArgs: parsed.checkedHash?.() }
    return callerHandle({ app, access }, definition.type, id, options)[name]!(...args)
  }
  return () => access.change({ operation: 'command', id, name, isOfEntity: true, ...parsed }, call)
}

/** Validates the arguments of a durable or live view, and returns what to authorize. */
export function prepareView(
  { access }: OperationContext,
  view: ViewDefinition,
  { id, args }: { id: string; args: unknown[] },
): Action & ParsedArguments {
  const parsed = validateClientArguments(access, view, args)
  return { operation: 'view', id, name: view.name, ...parsed, isOfEntity: true, isPerCaller: view.isPerCaller }
}

/** Returns a handle that acts in the name of the request's caller. */
export function callerHandle({ app, access }: OperationContext, type: string, id: string, given: AnyHandleOptions) {
  const { caller, visitor, user } = access
  const options: AnyHandleOptions = { visitor, gatewayUser: user, ...given }
  const handle = app.entity(type, id).withOptions(options)
  return caller === null ? handle : handle.as(caller)
}

/** Returns a handle of the run for which the request has been authorized, and of no later one with another owner. */
export function authorizedRun({ app, access }: OperationContext, workflow: string, id: string): RunHandle {
  return (app.getRun(workflow, id) as RunHandle).expecting(access.expectedRun)
}

/** Opens the output of a run that the caller may read, or of the descendant to which `child` leads. */
export async function openOutput(
  context: OperationContext,
  workflow: string,
  { id, child, ...options }: OutputOptions & { id: string; child: string | undefined },
): Promise<{ batches: AsyncGenerator<OutputBatch>; links: readonly string[] }> {
  const links = child?.split('.', LINKS_MAX + 1) ?? []
  let run = authorizedRun(context, workflow, id)
  for (const link of links) run = await childAt(context, run, link)
  return { batches: run.outputBatches(options), links }
}

/** Finds a child in its parent's stream. A client can thus reach only the descendants of a run that it may read. */
async function childAt({ app, access }: OperationContext, parent: RunHandle, link: string): Promise<RunHandle> {
  const event = await parent.outputEventAt(link)
  if (event?.type !== 'child') throw invalidArgument('child', link, 'the field "child" of an event of this stream')
  // The link outlives the child, whose id another run can then take. A child has the owner of its parent.
  const child = app.getRun(event.workflow, event.id) as RunHandle
  return child.expecting({ ...access.expectedRun, startedAt: event.startedAt })
}

/** What a client learns about an event other than a chunk. It gets a link to a child, instead of the child's id. */
export function publicFieldsOf(event: Exclude<OutputEvent, { type: 'chunk' }>, links: readonly string[]): object {
  const { step, position } = event
  return event.type === 'reset' ? { step } : { step, item: event.item, child: [...links, position].join('.') }
}
