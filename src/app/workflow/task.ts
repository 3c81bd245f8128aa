import { expectArgument, expectOptions } from '../../common/base/arguments.js'
import { expectName, exportedBy, type Handler, TASK_BRAND, timeoutMs } from '../entity/definition.js'
import type { Task, TaskOptions } from './types.js'

/** Thrown by a task that no further try would help. It is sidelined at once. */
export class GiveUp extends Error {
  override readonly name = 'GiveUp'
}

/** Thrown by a task to end its branch: it is cancelled, and so is all that needs its result. */
export class CancelPath extends Error {
  override readonly name = 'CancelPath'
}

/** A `Task` as workers see it. */
export interface TaskDefinition {
  /** `name@version` */
  readonly id: string
  readonly withinMs: number
  readonly tries: number
  readonly atOnce: number
  readonly handler: Handler
}

/**
 * Defines a task: any function, which may wait, call other systems and use randomness. It runs at least once, on a host
 * that has it in `runs`; one result counts. Arguments and result are values that `db.put` accepts.
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function task<Args extends readonly unknown[], Result>(
  name: string,
  options: TaskOptions,
  handler: Task<Args, Result>['handler'],
): Task<Args, Result> {
  expectName('the name of the task', name)
  expectOptions(options, {
    version: 'a whole number from 1 or nothing',
    within: 'a string or nothing',
    tries: 'a whole number from 1 or nothing',
    atOnce: 'a whole number from 1 or nothing',
  })
  expectArgument(`the function of ${name}`, handler, 'a function')
  const { version = 1, within = '10m', tries = 5, atOnce = 100 } = options
  const settings = { id: `${name}@${version}`, withinMs: timeoutMs(within), tries, atOnce, [TASK_BRAND]: true }
  return { ...settings, name, version, handler }
}

export function isTask(value: unknown): value is TaskDefinition {
  return typeof value === 'object' && value !== null && TASK_BRAND in value
}

/** The tasks in a list of definitions and of modules that export some, by id. */
export function tasksIn(runs: readonly object[]): ReadonlyMap<string, TaskDefinition> {
  return exportedBy(runs, isTask, ({ id }) => id)
}
