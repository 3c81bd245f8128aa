/** The public types of the builder `w`, with which the function of a graph declares its steps. */

import type { Duration } from '../../../../common/base/duration.js'
import type { Instant } from '../../../../common/base/instant.js'
import type { Arguments, Entity, Result as Reply } from '../../entity/types.js'
import type { Task } from './task-types.js'
import type { AnySignals, ChildRunOptions, StepError, StepOutcome, Workflow } from './types.js'

/** A placeholder for the future value of a step. To use the value, pass the `Ref` to a task. */
export interface Ref<out T> {
  /** Carries the type for the compiler. It does not exist at run time. */
  readonly '~value': T
}

/** The arguments of a task in `w.run`. Each is a plain value or a `Ref` to one. */
export type TaskInputs<Args extends readonly unknown[]> = { [At in keyof Args]: Args[At] | Ref<Args[At]> }

/**
 * The options of `w.map`.
 * @inline
 */
export interface MapOptions {
  /**
   * The maximum number of open child runs, up to 1,000.
   * @defaultValue 100
   */
  readonly concurrency?: number
}

/** The options of `w.waitForSignal`. */
export interface WaitForSignalOptions {
  /**
   * How long to wait, counted from the end of the steps given to `w.after`, or else from the start of the run. A Date
   * is the time at which the wait ends.
   * @defaultValue no limit
   */
  readonly timeout?: Duration | Instant
  /**
   * With `'skip'`, a timeout skips this step and those that require it, and the run completes without undoing anything.
   * With `'fail'`, the run fails and runs its compensations, whatever `onFailure` says.
   * @defaultValue `'skip'`, but a workflow that has compensations must choose
   */
  readonly onTimeout?: 'skip' | 'fail'
}

/** The result of `w.map`. */
export interface MapRef<Item, Value> extends Ref<Value> {
  /** Carries the type for the compiler. It does not exist at run time. */
  readonly '~item': Item
}

/**
 * The options of `w.compensate`.
 * @inline
 */
export interface CompensationOptions {
  /**
   * What `call`, `child` and `each` do if the step may or may not have taken effect. With `'wait'` the run is stuck
   * until an operator decides. Use `'run'` if the compensation is harmless when there is nothing to undo.
   * @defaultValue 'wait'
   */
  readonly onUnknown?: 'wait' | 'run' | 'skip'
}

/** Says how to undo a step whose value has the type `T`. An input that has no value by then is passed as undefined. */
export interface CompensationBuilder<T, Item = unknown> {
  /** Runs a task if the step has started, even if it failed. The task gets `inputs`, and then the {@link StepOutcome}. */
  run<Inputs extends readonly unknown[]>(
    task: NoInfer<
      Task<
        [...{ [At in keyof Inputs]: Inputs[At] extends Ref<infer Value> ? Value : Inputs[At] }, StepOutcome<T>],
        unknown,
        never
      >
    >,
    ...inputs: Inputs
  ): void
  /**
   * Undoes the step with a command of an entity, which is applied exactly once. The command is called if the step has
   * completed, and is skipped if the step has had no effect. If that is unknown, the option `onUnknown` decides.
   */
  call<C>(
    entity: Entity<unknown, unknown, C>,
    id: string | Ref<string>,
  ): { readonly [Name in keyof C]: (...inputs: TaskInputs<Arguments<C[Name]>>) => void }
  /**
   * Undoes the step with a child run. The child is started if the step has completed, and is skipped if the step has
   * had no effect. If that is unknown, the option `onUnknown` decides.
   */
  child<Input>(workflow: Workflow<Input>, input: NoInfer<Input | Ref<Input>>): void
  /**
   * Undoes a map: starts a child run for each item that has completed. Its input is the item, not the item's result.
   * Give `workflow` the option `onFailure: 'fail'`. A child that fails then makes this run stuck, and `run.retry`
   * starts that child again.
   */
  each(workflow: Workflow<Item>): void
}

/** Adds steps that can depend on other steps. */
export interface StepBuilder<Signals = AnySignals> {
  /**
   * Adds a task to the graph. It starts once all its inputs have values, and is skipped if a required input is skipped.
   * The step is named after the task; further uses of the same task are named `name#2`, `name#3` and so on.
   * An `fn` with an `input` schema is refused. Start it with `child`, which parses its input.
   */
  run<Args extends readonly unknown[], Result>(
    task: Task<Args, Result> & {
      /** @diagnostic */
      readonly parsedTypes?: { readonly hasInputSchema: false }
    },
    ...inputs: NoInfer<TaskInputs<Args>>
  ): Ref<Result>
  /**
   * Adds a command of an entity, which is applied exactly once, and whose reply is the step's value. A rejection fails
   * the step, and `run.retry` then makes a new call. The step is named `type.command`.
   *
   * @example
   * ```ts
   * const count = w.call(Counter, 'visits').add(1)
   * ```
   */
  call<C>(
    entity: Entity<unknown, unknown, C>,
    id: string | Ref<string>,
  ): { readonly [Name in keyof C]: (...inputs: TaskInputs<Arguments<C[Name]>>) => Ref<Reply<C[Name]>> }
  /**
   * Adds a child run, whose function gets the actual value of `input` and so can branch on it. The step fails
   * if the child fails, or if someone else cancels or terminates it.
   */
  child<Input, Result>(
    workflow: Workflow<Input, Result>,
    input: NoInfer<Input | Ref<Input>>,
    options?: ChildRunOptions,
  ): Ref<Result>
  /**
   * Adds a child run for each of up to 10,000 items. The results are in the order of the items. After a failure no more
   * children start, and `run.retry` does not repeat those that have completed.
   */
  map<Input, Result>(
    workflow: Workflow<Input, Result>,
    items: NoInfer<readonly Input[] | Ref<readonly Input[]>>,
    options?: MapOptions & { readonly collect?: true },
  ): MapRef<Input, Result[]>
  /** With `collect: false` the results are dropped, and so do not count toward the limit of 128 MiB. */
  map<Input>(
    workflow: Workflow<Input>,
    items: NoInfer<readonly Input[] | Ref<readonly Input[]>>,
    options: MapOptions & { readonly collect: false },
  ): MapRef<Input, void>
  /**
   * Adds a step whose value is sent with `run.signal(name, data)`. A signal that arrives early is kept.
   *
   * If the wait has a timeout, a signal without data gets the value `true`, so that a task can tell it from the
   * timeout, which `w.optional` passes as undefined. `null` counts as no data, unless the signal has a schema.
   */
  readonly waitForSignal: string extends keyof Signals
    ? <T>(name: string, options?: WaitForSignalOptions) => Ref<T>
    : <Name extends keyof Signals>(name: Name, options?: WaitForSignalOptions) => Ref<Signals[Name]>
  /** Adds a durable timer, for a duration or until a Date. Use it with `w.after` to delay other steps. */
  sleep(duration: Duration | Instant): Ref<void>
}

/** Builds the graph of a run, which can have up to 1,000 steps. */
export interface GraphBuilder<Signals = AnySignals> extends StepBuilder<Signals> {
  /**
   * Adds a *restart input*, with which an operator can run one task again with a new value, for example a corrected
   * address. Pass it to exactly one task, which at first gets undefined. `run.restart(name, { value })` sets it, and
   * runs that task and all steps that depend on it again.
   *
   * @experimental
   */
  restartInput<T>(name: string): Ref<T | undefined>
  /**
   * Makes an input optional: the task receives undefined if the input was skipped. The task is still skipped if all of
   * its inputs were.
   */
  optional<T>(ref: Ref<T>): Ref<T | undefined>
  /** Returns a builder whose steps wait for `refs` without receiving their values. */
  after(...refs: readonly Ref<unknown>[]): StepBuilder<Signals>
  /**
   * Handles the permanent failure of a step, which then counts as skipped for the steps that depend on it. The returned
   * `Ref` has the error, and is skipped if the step does not fail.
   */
  catch(step: Ref<unknown>): Ref<StepError>
  /**
   * Declares how to undo a step if the run fails or is cancelled. Once no step is running, the compensations run one at
   * a time, starting with the last step's compensations. If one fails, the run is stuck until it is repaired.
   *
   * @example
   * ```ts
   * const sold = w.call(Counter, 'sales').add(1)
   * w.compensate(sold).call(Counter, 'refunds').add(1)
   * ```
   */
  compensate<T, Item = unknown>(
    step: Ref<T> & Partial<MapRef<Item, T>>,
    options?: CompensationOptions,
  ): CompensationBuilder<T, Item>
}
