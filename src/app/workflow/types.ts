import type { Duration } from '../../common/base/duration.js'
import type { Entity } from '../entity/types.js'

/** A placeholder for the future value of a step. To use the value, pass the `Ref` to a task. */
export interface Ref<out T> {
  /** Carries the type for the compiler. It does not exist at run time. */
  readonly '~value': T
}

/** The arguments of a task in `w.run`. Each is a plain value or a `Ref` to one. */
export type TaskInputs<Args extends readonly unknown[]> = { [At in keyof Args]: Args[At] | Ref<Args[At]> }

/** The first argument of a task handler. */
export interface TaskContext {
  /** The name of the workflow. */
  readonly workflow: string
  /** The id of the run. */
  readonly runId: string
  /**
   * A key with which other systems can deduplicate this task's effects. It is the same for all attempts of this step,
   * on any host. Only `run.replay` changes it.
   */
  readonly idempotencyKey: string
  /** The attempt number, starting at 1. Attempts that were lost with their host are not counted. */
  readonly attempt: number
  /** Aborted when the result is no longer needed: on timeout, `run.terminate`, `run.replay` or host shutdown. */
  readonly signal: AbortSignal
}

/** The options of {@link task}. */
export interface TaskOptions {
  /**
   * Runs refer to a task by name and version. If open runs must not get changed code, raise the version and keep
   * hosting the old one as well.
   * @defaultValue 1
   */
  readonly version?: number
  /**
   * The time limit for one attempt, at most `'24d'`.
   * @defaultValue `'10m'`
   */
  readonly timeout?: Duration
  /**
   * The task is sidelined after this many failed attempts. The delay between attempts starts at 1 s and doubles up to a
   * minute.
   * @defaultValue 5
   */
  readonly maxAttempts?: number
  /**
   * How many attempts of this task each host runs concurrently.
   * @defaultValue 100
   */
  readonly concurrency?: number
}

/** A task definition, as returned by {@link task}. */
export interface Task<Args extends readonly unknown[] = never, Result = unknown> {
  /** The name given to `task`. */
  readonly name: string
  /** See {@link TaskOptions.version}. */
  readonly version: number
  /** The task's function, which unit tests can call directly. */
  readonly handler: (context: TaskContext, ...args: Args) => Result | PromiseLike<Result>
}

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
export interface WorkflowBuilder extends StepBuilder {
  /**
   * Adds a step whose value is sent with `run.signal(name, data)`. The step is skipped if no signal arrives within
   * `timeout`, counted from the start of the run. By default it waits forever.
   */
  waitForSignal<T>(name: string, options?: { readonly timeout?: Duration }): Ref<T>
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

/** The options of {@link workflow}. */
export interface WorkflowOptions {
  /**
   * Recorded in each run, to show which code built its graph.
   * @defaultValue 1
   */
  readonly version?: number
  /**
   * How long a run is kept after it is completed or terminated. A change also applies to existing runs.
   * @defaultValue `'30d'`
   */
  readonly retention?: Duration | 'forever'
  /**
   * The number of shards, from 1 to 65,536, fixed when the workflow is first hosted. It limits how many hosts can own
   * runs, not how many can run tasks.
   * @defaultValue 16
   */
  readonly shards?: number
}

/** The messages that entities and consumers can `send` to a run. */
export interface RunCommands<Input> {
  /** Starts the run, like `app.start`. */
  start(ctx: never, input: Input, fairnessKey?: string): void
  /** Sends a signal, like `run.signal`. */
  signal(ctx: never, name: string, data?: unknown): void
  /** Terminates the run, like `run.terminate`. */
  terminate(ctx: never): void
}

/** A workflow definition, as returned by {@link workflow}. */
export interface Workflow<Input = never, Result = unknown> extends Entity<unknown, unknown, RunCommands<Input>> {
  /** Carries the types for the compiler. It does not exist at run time. */
  readonly signature?: (input: Input) => Result
}

/** The status of a run. It is `stuck` while one of its tasks is sidelined or has no worker; other branches continue. */
export type RunStatus = 'running' | 'stuck' | 'completed' | 'terminated'

/**
 * The status of a task in a run.
 *
 * - `pending`: waiting for its inputs.
 * - `running`: executing on a worker, or queued for one.
 * - `completed`: its result is recorded.
 * - `skipped`: it threw `SkipBranch`, a required input was skipped, or the run was terminated.
 * - `retrying`: an attempt failed, and the next one is scheduled.
 * - `sidelined`: it failed permanently, and waits for `retry`, `override` or `complete`.
 */
export type TaskStatus = 'pending' | 'running' | 'completed' | 'skipped' | 'retrying' | 'sidelined'
/** The status of a signal, timer or replay input. A signal that times out is `skipped`. */
export type SignalStatus = 'pending' | 'triggered' | 'skipped'

/** The error that a task threw. */
export interface TaskFailure {
  /** The name of the error, such as `'TypeError'`. */
  readonly name: string
  /** The first 1,000 characters of the message. */
  readonly message: string
  /** The error's `code` property, such as `'ECONNREFUSED'`. */
  readonly code?: string | number
  /** The frames of the stack trace, one per line, up to 2,000 characters. */
  readonly stack?: string
  /** The error's `cause`, up to three levels deep. */
  readonly cause?: TaskFailure
}

/** One step of a run. Times are cluster time, in milliseconds since the Unix epoch. */
export interface GraphNode {
  /** The step's name, unique within the run, such as `price` or `price#2`. */
  readonly name: string
  /** Whether the step was added by `w.run`, `w.waitForSignal`, `w.replay` or `w.sleep`. */
  readonly type: 'task' | 'signal' | 'replay' | 'timer'
  /** A `TaskStatus` for a task, otherwise a `SignalStatus`. */
  readonly status: TaskStatus | SignalStatus
  /** When the status last changed. */
  readonly updatedAt: number
  /** `name@version`, for a task. */
  readonly task?: string
  /** The steps that this one depends on, by name. */
  readonly inputs: readonly { readonly from: string; readonly isOptional: boolean }[]
  /** The number of the last replay that reran this step, or 0 if none has. */
  readonly execution: number
  /** The number of failed attempts since the task last became ready. */
  readonly failures: number
  /** The result of a task, or the data of a signal or replay input. */
  readonly value?: unknown
  /** Why the last attempt failed, or why the task cannot start. */
  readonly error?: string
  /**
   * What the last attempt threw. A run holds 32 KiB of these, so if many of its steps fail at once, the later failures
   * appear only in its history.
   */
  readonly failure?: TaskFailure
  /** Set if the task is ready, but no host has its code. */
  readonly hasNoWorker?: true
  /** Set if the signal has been sent for a future time, and is pending until `dueAt`. */
  readonly isScheduled?: true
  /** When the task is retried, the timer or scheduled signal fires, or the wait for a signal times out. */
  readonly dueAt?: number
}

/** A snapshot of a run. Times are cluster time, in milliseconds since the Unix epoch. */
export interface RunGraph {
  /** The name of the workflow. */
  readonly workflow: string
  /** The run id. */
  readonly id: string
  /** The version of the workflow that built the graph. */
  readonly version: number
  /** The status of the run as a whole. */
  readonly status: RunStatus
  /** When the status last changed. */
  readonly updatedAt: number
  /** When the run was started. */
  readonly startedAt: number
  /** The input given to `start`. */
  readonly input: unknown
  /** The fairness key given to `start`, or an empty string. */
  readonly fairnessKey: string
  /** The result, once the run is completed. */
  readonly result?: unknown
  /** The steps, each listed after its inputs. */
  readonly nodes: readonly GraphNode[]
}

/** One event in the history of a run. */
export interface HistoryEvent {
  /** The revision of the commit that recorded the event. Several events can share one. */
  readonly revision: number
  /** Cluster time, in milliseconds since the Unix epoch. */
  readonly timestamp: number
  /**
   * What happened. `completed`, `failed` and `skipped` are outcomes of a task. `timerFired` ends a sleep, a retry delay
   * or the wait for a signal. `reassigned` means that an attempt was dispatched again, `discarded` that a result came
   * too late, and `rejected` that a call to the run failed. `interrupted` means that a host aborted the attempt to shut
   * down, and `suspected` that a repeatedly lost attempt was started apart from other such attempts.
   */
  readonly type:
    | 'started'
    | 'signaled'
    | 'timerFired'
    | 'completed'
    | 'failed'
    | 'skipped'
    | 'reassigned'
    | 'interrupted'
    | 'suspected'
    | 'noWorker'
    | 'discarded'
    | 'retried'
    | 'overridden'
    | 'replayed'
    | 'terminated'
    | 'rejected'
  /** The name of the step that the event concerns. */
  readonly node?: string
  /** See {@link GraphNode.execution}. */
  readonly execution?: number
  /** The attempt number, if a worker reported the event. */
  readonly attempt?: number
  /** The host that ran the attempt. */
  readonly host?: string
  /** How long the attempt ran, in milliseconds. */
  readonly durationMs?: number
  /** The input, result or signal data that the event recorded. */
  readonly value?: unknown
  /** The error message, or the reason for the event. */
  readonly error?: string
  /** What the task threw, for a `failed` event. */
  readonly failure?: TaskFailure
  /** The new status of each step that this event changed or reran, by step name. */
  readonly changes: Readonly<Record<string, TaskStatus | SignalStatus>>
}
