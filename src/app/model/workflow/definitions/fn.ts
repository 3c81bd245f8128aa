/** Defines `fn`, a function that callers invoke remotely. It is a graph with a single task. */

import { expectArgument, expectOptionNames } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { Handler } from '../../entity/definition.js'
import type { GraphBuilder } from '../api/builder-types.js'
import type { AcceptedInput, Returned, Sent, WithParsedTypes } from '../api/sent-types.js'
import { optionsAndFunction, TASK_OPTION_TYPES, task, withSchemas } from '../api/task.js'
import type { Task, TaskContext, TaskOptions } from '../api/task-types.js'
import type { GraphOptions, Workflow } from '../api/types.js'
import { buildGraph } from '../graphs/builder.js'
import type { RunSettings } from '../graphs/graph.js'
import { defineWorkflow, GRAPH_OPTION_NAMES } from './definition.js'

const OPTION_NAMES = [...new Set([...Object.keys(TASK_OPTION_TYPES), ...GRAPH_OPTION_NAMES])].filter(
  (name) => name !== 'queue',
)

/**
 * The options of {@link fn}, which combine the options of a task and of a workflow. Three defaults differ:
 * `maxAttempts` is 1, `onFailure` is `'fail'`, and `retention` is `'1d'`.
 */
export interface FnOptions<Input = unknown>
  extends TaskOptions,
    Omit<GraphOptions<Input>, 'signals' | 'limit' | 'queue'> {}

/**
 * A function definition, as returned by {@link fn}. It can be used wherever a task or a workflow can, except that
 * a graph runs one with an `input` schema only as a child. Its handler gets an `Input`, and callers send a `RunInput`.
 */
export interface Fn<Input = never, Result = unknown, RunInput = Input>
  extends Task<[RunInput], Result, [Input]>,
    Workflow<RunInput, Result> {}

/**
 * Defines a function: a task, and a workflow of the same name whose only step is that task. Call it with
 * `app.invoke`, or asynchronously with `app.start`. Like any task, it runs again from the start if its
 * host crashes. For code that resumes, use `workflow`.
 *
 * @example
 * ```ts
 * const greet = fn('greet', (ctx, name: string) => `Hello, ${name}`)
 * console.log(await app.invoke(greet, 'Ada'))
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
 */
export function fn<Input = void, Result = void, Name extends string = string>(
  name: Name,
  handler: (context: TaskContext, input: Input) => Result | PromiseLike<Result>,
): Fn<Input, Result> & { readonly type: Name } & WithParsedTypes<Input>
/** Defines a function with its own timeout, retry policy or retention. See {@link FnOptions}. */
export function fn<
  Input = void,
  Result = void,
  Name extends string = string,
  RawInput = unknown,
  InputSchema = unknown,
  OutputSchema = unknown,
>(
  name: Name,
  options: FnOptions<Input> &
    AcceptedInput<RawInput> & { readonly input?: InputSchema; readonly output?: OutputSchema },
  handler: (context: TaskContext, input: Input) => Result | PromiseLike<Result>,
): Fn<Input, Returned<OutputSchema, Result>, Sent<RawInput, Input>> & { readonly type: Name } & WithParsedTypes<
    Input,
    unknown,
    InputSchema
  >
export function fn(name: string, ...rest: unknown[]): Fn {
  const [options, handler] = optionsAndFunction<FnOptions>('fn', rest)
  expectArgument('the options', options, 'an object')
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  if (given.some(([option]) => option === 'queue')) {
    const problem = `the fn ${name} cannot have a queue, because a workflow that runs it as a task would bypass that`
    const example = "workflow('name', { queue }, (ctx, input) => ctx.step('work', () => work(input)))"
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; use a workflow, as in ${example}`)
  }
  expectOptionNames(Object.fromEntries(given), OPTION_NAMES)
  const taskOptions = Object.fromEntries(given.filter(([option]) => option in TASK_OPTION_TYPES))
  const workflowOptions = Object.fromEntries(given.filter(([option]) => !(option in TASK_OPTION_TYPES)))
  const step = task<[unknown], unknown>(name, { maxAttempts: 1, ...taskOptions }, handler)
  const defaults: GraphOptions = { version: step.version, onFailure: 'fail', retention: '1d' }
  const build: Handler = (w, input) => (w as GraphBuilder).run(step, input)
  const graphFrom = (settings: RunSettings, input: unknown) => {
    const graph = buildGraph(build, settings, input)
    // The start of the run has parsed this input, so the worker must not parse it again.
    return { ...graph, nodes: graph.nodes.map(({ isUnparsed: _, ...spec }) => spec) }
  }
  const runs = defineWorkflow(name, { ...defaults, ...workflowOptions }, graphFrom, { takesInput: handler.length > 1 })
  // One object is both the workflow and the task, so it can be passed wherever either is expected.
  return { ...runs, ...withSchemas(step, runs.runSchemas) }
}
