import { expectArgument, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { durationMs } from '../../common/base/duration.js'
import { expectSchema, type Schema } from '../../common/base/schema.js'
import { builtInEntity, definitionOf, type EntityDefinition, retentionMs } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { type PendingMessage, RUN_SCHEMA_VERSION } from '../entity/rows.js'
import { validate } from '../entity/schema.js'
import { decode, encodeChecked } from '../entity/values.js'
import { buildGraph, copyIntoRun } from './builder.js'
import type { Ref, WorkflowBuilder } from './builder-types.js'
import { commands, parentLink, type RunContext, start } from './commands.js'
import { fireDueTimers, withEffects } from './effects.js'
import type { Graph } from './graph.js'
import { childEnded, onSettled } from './incoming.js'
import { reducers } from './reducers.js'
import { listingOf, type RunEntityState } from './run.js'
import { optionsAndFunction } from './task.js'
import type { AnySignals, Workflow, WorkflowOptions } from './types.js'

const SHARDS_DEFAULT = 16

/** The internal form of a `Workflow`: an entity type whose commands and reducers are built in. */
export interface WorkflowDefinition extends EntityDefinition {
  readonly retentionMs: number
  readonly runSchemas: {
    readonly input: Schema | undefined
    readonly output: Schema | undefined
    readonly signals: ReadonlyMap<string, Schema>
  }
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
export function workflow<Input = void, Result = void, Signals = AnySignals>(
  name: string,
  options: WorkflowOptions<Input, Signals>,
  build: (w: WorkflowBuilder<Signals>, input: Input) => Result,
): Workflow<Input, Result extends Ref<infer Value> ? Value : Result, Signals>
export function workflow(name: string, ...rest: unknown[]): Workflow {
  const [options, build] = optionsAndFunction<WorkflowOptions>(rest)
  expectArgument('the options', options, 'an object')
  const { input: inputSchema, output, ...others } = options
  expectOptions(others, {
    signals: 'an object or undefined',
    version: 'a positive integer or undefined',
    retention: 'a duration or undefined',
    shards: 'a positive integer or undefined',
    runTimeout: 'a duration or undefined',
    onFailure: 'a string or undefined',
  })
  expectArgument('the workflow function', build, 'a function')
  const { version = 1, retention = '30d', shards = SHARDS_DEFAULT, onFailure = 'wait', runTimeout } = options
  if (onFailure !== 'wait' && onFailure !== 'fail') throw invalidArgument('onFailure', onFailure, "'wait' or 'fail'")
  const settings = {
    version,
    ...(onFailure === 'fail' && { onFailure }),
    ...(runTimeout !== undefined && { timeoutMs: durationMs('runTimeout', runTimeout, { minMs: 1 }) }),
  }
  const signals = new Map(Object.entries(options.signals ?? {}))
  expectSchema('input', inputSchema)
  expectSchema('output', output)
  for (const [signal, schema] of signals) expectSchema(`signals.${signal}`, schema)
  const graphOf = (input: unknown) =>
    buildGraph(build, settings, validate('the input', inputSchema, copyOf('the input', input)))
  const parseSignal = (signal: string, data: unknown) =>
    signals.has(signal) ? copyIntoRun('the data', validate(`the signal ${signal}`, signals.get(signal), data)) : data
  const all: Record<string, (ctx: RunContext, ...args: never[]) => unknown> = {
    ...commands,
    // A caller's graph may have been built from an input that this host's schema does not accept.
    start: (ctx, input: unknown, key: string = '', graph?: Graph) =>
      start(ctx, input, key, () => (graph && !inputSchema ? graph : copyOf('the graph', graphOf(input)))),
    startChild: (ctx, input: unknown, key: string, depth: number, tag: unknown) =>
      start(ctx, input, key, () => copyOf('the graph', graphOf(input)), parentLink(ctx, depth, tag)),
    childEnded,
    signal: (ctx, signal: string, data: unknown, atMs?: number) =>
      commands.signal(ctx, signal, parseSignal(signal, data), atMs),
    override: (ctx, step: string, data: unknown) => commands.override(ctx, step, parseSignal(step, data)),
  }
  const timedCommands = Object.entries(all).map(([command, handler]) => {
    return [command, (ctx: RunContext, ...args: never[]) => withEffects(ctx, () => handler(ctx, ...args))] as const
  })
  const definition: WorkflowDefinition = {
    ...builtInEntity(
      'workflow',
      name,
      {
        version: RUN_SCHEMA_VERSION,
        shards,
        retention: 'forever',
        initialState: (): RunEntityState => ({}),
        events: reducers,
      },
      {
        commands: Object.fromEntries(timedCommands),
        timers: { due: (ctx) => withEffects(ctx, () => fireDueTimers(ctx), null) },
      },
    ),
    onSettled: (ctx: RunContext, message: PendingMessage, outcome) =>
      withEffects(ctx, () => onSettled(ctx, message, outcome)),
    traceparentOf: (state) => (state as RunEntityState).run?.traceparent,
    listing: listingOf as NonNullable<EntityDefinition['listing']>,
    retentionMs: retentionMs('retention', retention),
    graphOf,
    runSchemas: { input: inputSchema, output, signals },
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
