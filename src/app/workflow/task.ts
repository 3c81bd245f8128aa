import { timeoutMs } from '../../common/base/duration.js'
import { expectArgument, expectOptions } from '../../common/base/arguments.js'
import { expectName, exportedBy, type Handler, TASK_BRAND } from '../entity/definition.js'
import type { Task, TaskOptions } from './types.js'

/** Thrown by a task that no further try would help. It is sidelined at once. */
export class NonRetryableError extends Error {
  override readonly name = 'NonRetryableError'
}

/** Thrown by a task to end its branch: it is cancelled, and so is all that needs its result. */
export class SkipBranch extends Error {
  override readonly name = 'SkipBranch'
}

/** A `Task` as workers see it. */
export interface TaskDefinition {
  /** `name@version` */
  readonly id: string
  readonly timeoutMs: number
  readonly maxAttempts: number
  readonly concurrency: number
  readonly handler: Handler
}

/**
 * Defines a task: any function, which may wait, call other systems and use randomness. It runs at least once, on a host
 * that has it in `runs`; one result counts. Arguments and result are values that `db.put` accepts.
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function task<Args extends readonly unknown[], Result>(
  name: string,
  handler: Task<Args, Result>['handler'],
): Task<Args, Result>
/** Defines a task with its own timeout, attempt limit, concurrency or version. See {@link TaskOptions}. */
export function task<Args extends readonly unknown[], Result>(
  name: string,
  options: TaskOptions,
  handler: Task<Args, Result>['handler'],
): Task<Args, Result>
export function task(name: string, ...rest: unknown[]): Task {
  const [options, handler] = optionsAndFunction<TaskOptions>(rest)
  expectName('the name of the task', name)
  expectOptions(options, {
    version: 'a whole number from 1 or nothing',
    timeout: 'a string or a number or nothing',
    maxAttempts: 'a whole number from 1 or nothing',
    concurrency: 'a whole number from 1 or nothing',
  })
  expectArgument(`the function of ${name}`, handler, 'a function')
  const { version = 1, timeout = '10m', maxAttempts = 5, concurrency = 100 } = options
  const definition: TaskDefinition = { id: `${name}@${version}`, timeoutMs: timeoutMs('timeout', timeout), maxAttempts, concurrency, handler }
  return Object.assign(definition, { name, version, [TASK_BRAND]: true })
}

/** Splits the trailing arguments of `task` and `workflow`, whose options are optional. The caller validates both. */
export function optionsAndFunction<Options>(args: readonly unknown[]): [Options, Handler] {
  return (args.length === 1 ? [{}, ...args] : args) as [Options, Handler]
}

export function isTask(value: unknown): value is TaskDefinition {
  return typeof value === 'object' && value !== null && TASK_BRAND in value
}

/** The tasks in a list of definitions and of modules that export some, by id. */
export function tasksIn(runs: readonly object[]): ReadonlyMap<string, TaskDefinition> {
  return exportedBy(runs, isTask, ({ id }) => id)
}
