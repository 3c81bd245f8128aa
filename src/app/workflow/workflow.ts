import { expectArgument, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { builtInEntity, definitionOf, type EntityDefinition, retentionMs } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { decode, encodeChecked } from '../entity/values.js'
import { commands, fireDueTimers, type RunContext, start, withTimerUpdate } from './commands.js'
import { buildGraph, type Graph } from './graph.js'
import { listingOf, type RunEntityState, reducers } from './run.js'
import { optionsAndFunction } from './task.js'
import type { Ref, Workflow, WorkflowBuilder, WorkflowOptions } from './types.js'

const SHARDS_DEFAULT = 16

/** The internal form of a `Workflow`: an entity type whose commands and reducers are built in. */
export interface WorkflowDefinition extends EntityDefinition {
  readonly retentionMs: number
  /** Calls the user's workflow function. The caller must validate the result with `checkGraph`. */
  graphOf(input: unknown): Graph
}

/**
 * Defines a workflow. `build` describes the graph of a run and returns its result: a `Ref`, a plain value or nothing.
 *
 * `build` is called when a run starts and is never replayed, so it need not be deterministic. It may loop and branch on
 * the input. Each run stores its graph, so changing `build` affects only new runs.
 *
 * @example
 * ```ts
 * const quote = workflow('quote', (w, items: string[]) => w.run(total, ...items.map((item) => w.run(price, item))))
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
 */
export function workflow<Input = void, Result = void>(
  name: string,
  build: (w: WorkflowBuilder, input: Input) => Result,
): Workflow<Input, Result extends Ref<infer Value> ? Value : Result>
/** Defines a workflow with its own retention, version or number of shards. See {@link WorkflowOptions}. */
export function workflow<Input = void, Result = void>(
  name: string,
  options: WorkflowOptions,
  build: (w: WorkflowBuilder, input: Input) => Result,
): Workflow<Input, Result extends Ref<infer Value> ? Value : Result>
export function workflow(name: string, ...rest: unknown[]): Workflow {
  const [options, build] = optionsAndFunction<WorkflowOptions>(rest)
  expectOptions(options, {
    version: 'a positive integer or undefined',
    retention: 'a duration or undefined',
    shards: 'a positive integer or undefined',
  })
  expectArgument('the workflow function', build, 'a function')
  const { version = 1, retention = '30d', shards = SHARDS_DEFAULT } = options
  const graphOf = (input: unknown) => buildGraph(build, version, copyOf('the input', input))
  const all: Record<string, (ctx: RunContext, ...args: never[]) => unknown> = {
    ...commands,
    start: (ctx, input: unknown, key: string = '', graph?: Graph) =>
      start(ctx, input, key, () => graph ?? copyOf('the graph', graphOf(input))),
  }
  const timedCommands = Object.entries(all).map(([command, handler]) => {
    return [command, (ctx: RunContext, ...args: never[]) => withTimerUpdate(ctx, () => handler(ctx, ...args))] as const
  })
  const definition: WorkflowDefinition = {
    ...builtInEntity(
      'workflow',
      name,
      { shards, retention: 'forever', initialState: (): RunEntityState => ({}), events: reducers },
      {
        commands: Object.fromEntries(timedCommands),
        timers: { due: (ctx) => withTimerUpdate(ctx, () => fireDueTimers(ctx), null) },
      },
    ),
    listing: listingOf as NonNullable<EntityDefinition['listing']>,
    retentionMs: retentionMs('retention', retention),
    graphOf,
  }
  return definition
}

/**
 * Deep-copies a value that is shared with user code. A workflow function might mutate its input, which repeated starts
 * are compared with, or later mutate a value that it put into the graph.
 */
function copyOf<T>(what: string, value: T): T {
  return typeof value === 'object' ? decode(encodeChecked(what, value, appLimits)) : value
}

/**
 * Returns a definition that can load any workflow's stored runs without its code, since all workflows share their
 * reducers.
 */
export function genericWorkflow(name: string): EntityDefinition {
  return definitionOf(workflow(name, () => {}))
}

export function workflowOf(value: unknown): WorkflowDefinition {
  if ((value as EntityDefinition | null)?.category === 'workflow') return value as WorkflowDefinition
  throw invalidArgument('the workflow', value, 'a workflow definition or its name')
}
