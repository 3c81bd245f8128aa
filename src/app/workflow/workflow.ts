import { expectArgument, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { builtInEntity, type EntityDefinition, definitionOf, retentionMs } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { decode, encodeChecked } from '../entity/values.js'
import { commands, onDue, type RunTurn, start, timed } from './commands.js'
import { buildGraph, type Graph } from './graph.js'
import { listingOf, reducers, type State } from './run.js'
import { optionsAndFunction } from './task.js'
import type { WorkflowBuilder, Ref, Workflow, WorkflowOptions } from './types.js'

const SHARDS_DEFAULT = 16

/** A `Workflow` as hosts see it: a kind of entity whose commands and reducers are built in. */
export interface WorkflowDefinition extends EntityDefinition {
  readonly keepMs: number
  /** Calls the user's function. The graph is not checked yet. */
  graphOf(input: unknown): Graph
}

/**
 * Defines a workflow. `build` is called when a run is started, and never replayed: it may loop and branch over the input.
 * The run keeps the graph that it leaves, so new code concerns only new runs. It returns the result of the run: a `Ref`,
 * a value, or nothing.
 * @throws HoldfastError INVALID_ARGUMENT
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
    version: 'a whole number from 1 or nothing',
    retention: 'a string or a number or nothing',
    shards: 'a whole number from 1 or nothing',
  })
  expectArgument('the function of the workflow', build, 'a function')
  const { version = 1, retention = '30d', shards = SHARDS_DEFAULT } = options
  const graphOf = (input: unknown) => buildGraph(build, version, copyOf('the input', input))
  const all: Record<string, (t: RunTurn, ...args: never[]) => unknown> = {
    ...commands,
    start: (t, input: unknown, key: string = '', graph?: Graph) =>
      start(t, input, key, () => graph ?? copyOf('the graph', graphOf(input))),
  }
  const timedCommands = Object.entries(all).map(([command, handler]) => {
    return [command, (t: RunTurn, ...args: never[]) => timed(t, () => handler(t, ...args))] as const
  })
  const definition: WorkflowDefinition = {
    ...builtInEntity(
      'workflow',
      name,
      { shards, retention: 'forever', initialState: (): State => ({}), events: reducers },
      { commands: Object.fromEntries(timedCommands), timers: { due: (t) => timed(t, () => onDue(t), null) } },
    ),
    listing: listingOf as NonNullable<EntityDefinition['listing']>,
    keepMs: retentionMs('retention', typeof retention === 'number' ? `${retention}ms` : retention),
    graphOf,
  }
  return definition
}

/** The function of a workflow may change its input, which a second start is compared with, or later its plain values. */
function copyOf<T>(what: string, value: T): T {
  return typeof value === 'object' ? decode(encodeChecked(what, value, appLimits)) : value
}

/** Enough to fold the rows of any workflow. */
export function anyWorkflow(name: string): EntityDefinition {
  return definitionOf(workflow(name, () => {}))
}

export function workflowOf(value: unknown): WorkflowDefinition {
  if ((value as EntityDefinition | null)?.category === 'workflow') return value as WorkflowDefinition
  throw invalidArgument('the workflow', value, 'what workflow() returns, or its name')
}
