import { expectArgument, expectOptions } from '../../common/base/arguments.js'
import { brandClass } from '../../common/base/brand.js'
import { timeoutMs } from '../../common/base/duration.js'
import { expectName, exportedBy, type Handler, TASK_BRAND } from '../entity/definition.js'
import type { Task, TaskOptions } from './task-types.js'

/** Throw this from a task when another attempt would not help. The task is sidelined immediately. */
export class NonRetryableError extends Error {
  /** The name of the error class. */
  override readonly name = 'NonRetryableError'
}
brandClass(NonRetryableError, 'NonRetryableError')

/** Throw this from a task to skip it, along with every step that requires its result. */
export class SkipBranch extends Error {
  /** The name of the error class. */
  override readonly name = 'SkipBranch'
}
brandClass(SkipBranch, 'SkipBranch')

/** The expected types of {@link TaskOptions}, for `expectOptions`. */
export const TASK_OPTION_TYPES = {
  version: 'a positive integer or undefined',
  timeout: 'a duration or undefined',
  maxAttempts: 'a positive integer or undefined',
  concurrency: 'a positive integer or undefined',
} as const

let onTaskDefined: ((id: string) => void) | undefined

/** Reports every task that is defined from now on, so that a deploy can warn of those that are not exported. */
export function observeTaskDefinitions(listener: (id: string) => void): void {
  onTaskDefined = listener
}

/** The internal form of a `Task`, validated and with defaults applied. */
export interface TaskDefinition {
  /** `name@version` */
  readonly id: string
  readonly timeoutMs: number
  readonly maxAttempts: number
  readonly concurrency: number
  readonly handler: Handler
}

/**
 * Defines a task: a function that may do I/O, wait and use randomness. A task runs at least once, on any host that
 * lists it in `createApp`, and exactly one result is recorded. Its arguments and result must be values that `db.put`
 * accepts.
 *
 * @example
 * ```ts
 * const price = task('price', (ctx, item: string) => catalog.priceOf(item))
 * const charge = task('charge', { timeout: '30s' }, (ctx, cents: number) => bank.charge(cents, ctx.idempotencyKey))
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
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
  expectOptions(options, TASK_OPTION_TYPES)
  expectArgument(`the handler of ${name}`, handler, 'a function')
  const { version = 1, timeout = '10m', maxAttempts = 5, concurrency = 100 } = options
  const definition: TaskDefinition = {
    id: `${name}@${version}`,
    timeoutMs: timeoutMs('timeout', timeout),
    maxAttempts,
    concurrency,
    handler,
  }
  onTaskDefined?.(definition.id)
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
export function tasksIn(modules: readonly object[]): ReadonlyMap<string, TaskDefinition> {
  return exportedBy(modules, isTask, ({ id }) => id)
}

/** Selects tasks by id, for a host that runs nothing else. A function is reduced to its task, without its workflow. */
export function onlyTasks(modules: readonly object[], ids: readonly string[]): object[] {
  const selected = [...tasksIn(modules).values()].filter(({ id }) => ids.includes(id))
  // `Object.entries` leaves out the symbol that marks a workflow.
  return selected.map((definition) => ({ ...Object.fromEntries(Object.entries(definition)), [TASK_BRAND]: true }))
}
