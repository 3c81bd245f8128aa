/** Defines `fn`, a function that callers invoke remotely. It is a graph with a single task. */

import { expectArgument } from '../../../../common/base/arguments.js'
import type { Handler } from '../../entity/definition.js'
import type { AcceptedInput, Sent, WithParsedTypes } from '../api/sent-types.js'
import { optionsAndFunction, TASK_OPTION_TYPES, task } from '../api/task.js'
import type { Task, TaskContext, TaskOptions } from '../api/task-types.js'
import type { GraphOptions, Workflow } from '../api/types.js'
import { checkParsed } from '../rows/stored-values.js'
import { graph } from './definition.js'

/**
 * The options of {@link fn}, which combine the options of a task and of a workflow. Three defaults differ:
 * `maxAttempts` is 1, `onFailure` is `'fail'`, and `retention` is `'1d'`.
 */
export interface FnOptions<Input = unknown> extends TaskOptions, Omit<GraphOptions<Input>, 'signals' | 'limit'> {}

/** A function definition, as returned by {@link fn}. It can be used wherever a task or a workflow can. */
export interface Fn<Input = never, Result = unknown, RunInput = Input>
  extends Task<[Input], Result>,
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
>(
  name: Name,
  options: FnOptions<Input> & AcceptedInput<RawInput> & { readonly input?: InputSchema },
  handler: (context: TaskContext, input: Input) => Result | PromiseLike<Result>,
): Fn<Input, Result, Sent<RawInput, Input>> & { readonly type: Name } & WithParsedTypes<Input, unknown, InputSchema>
export function fn(name: string, ...rest: unknown[]): Fn {
  const [options, handler] = optionsAndFunction<FnOptions>('fn', rest)
  expectArgument('the options', options, 'an object')
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  const taskOptions = Object.fromEntries(given.filter(([option]) => option in TASK_OPTION_TYPES))
  const workflowOptions = Object.fromEntries(given.filter(([option]) => !(option in TASK_OPTION_TYPES)))
  const step = task<[unknown], unknown>(name, { maxAttempts: 1, ...taskOptions }, withCheckedInput(handler, options))
  const defaults: GraphOptions = { version: step.version, onFailure: 'fail', retention: '1d' }
  const runs = graph(name, { ...defaults, ...workflowOptions }, (w, input: unknown) => w.run(step, input))
  // One object is both the workflow and the task, so it can be passed wherever either is expected.
  const definition = { ...runs, ...step, takesInput: handler.length > 1 }
  return definition
}

/** The input may have been parsed by the schema of an earlier release, if a deploy came before the task's attempt. */
function withCheckedInput(handler: Handler, { input: schema }: FnOptions): Handler {
  if (schema === undefined || typeof handler !== 'function') return handler
  return (context, input) => handler(context, checkParsed('the input', schema, input))
}
