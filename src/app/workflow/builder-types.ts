import type { Duration } from '../../common/base/duration.js'
import type { Task } from './task-types.js'
import type { AnySignals } from './types.js'

/** A placeholder for the future value of a step. To use the value, pass the `Ref` to a task. */
export interface Ref<out T> {
  /** Carries the type for the compiler. It does not exist at run time. */
  readonly '~value': T
}

/** The arguments of a task in `w.run`. Each is a plain value or a `Ref` to one. */
export type TaskInputs<Args extends readonly unknown[]> = { [At in keyof Args]: Args[At] | Ref<Args[At]> }

/** Adds steps that can depend on other steps. */
export interface StepBuilder {
  /**
   * Adds a task to the graph. It starts once all its inputs have values, and is skipped if a required input is skipped.
   * The step is named after the task; further uses of the same task are named `name#2`, `name#3` and so on.
   */
  run<Args extends readonly unknown[], Result>(
    task: Task<Args, Result>,
    ...inputs: NoInfer<TaskInputs<Args>>
  ): Ref<Result>
  /** Adds a durable timer. Use it with `w.after` to delay other steps. */
  sleep(duration: Duration): Ref<void>
}

/** Builds the graph of a run, which can have up to 1,000 tasks, signals and timers. */
export interface WorkflowBuilder<Signals = AnySignals> extends StepBuilder {
  /**
   * Adds a step whose value is sent with `run.signal(name, data)`. The step is skipped if no signal arrives within
   * `timeout`, counted from the start of the run. By default it waits forever.
   */
  readonly waitForSignal: string extends keyof Signals
    ? <T>(name: string, options?: { readonly timeout?: Duration }) => Ref<T>
    : <Name extends keyof Signals>(name: Name, options?: { readonly timeout?: Duration }) => Ref<Signals[Name]>
  /**
   * Adds a replay input, to be passed to exactly one task. It is undefined until `run.replay` sets it, which reruns
   * that task and everything downstream.
   */
  replay<T>(name: string): Ref<T | undefined>
  /**
   * Makes an input optional: the task receives undefined if the input was skipped. The task is still skipped if all of
   * its inputs were.
   */
  optional<T>(ref: Ref<T>): Ref<T | undefined>
  /** Returns a builder whose steps wait for `refs` without receiving their values. */
  after(...refs: readonly Ref<unknown>[]): StepBuilder
}
