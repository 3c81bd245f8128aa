import type { Duration } from '../../common/base/duration.js'
import type { Entity } from '../entity/types.js'

/** The value that a task or an event will have. Only other tasks can see it. */
export interface Ref<out T> {
  /** For the compiler only. */
  readonly '~value': T
}

/** Each argument of a task is a value, or a `Ref` to one. */
export type TaskInputs<Args extends readonly unknown[]> = { [At in keyof Args]: Args[At] | Ref<Args[At]> }

/** The first argument of a task. */
export interface TaskContext {
  /** The name of the workflow, and the id of the run. */
  readonly workflow: string
  readonly runId: string
  /** For idempotency: the same for all tries of this task in this run, on any host. A replay gets another. */
  readonly idempotencyKey: string
  /** From 1. Tries that were lost with their host do not count. */
  readonly attempt: number
  /** Aborted when the result is no longer wanted: after the time-out, `cancel` or `replay`, or as the host stops. */
  readonly signal: AbortSignal
}

export interface TaskOptions {
  /** Runs name a task with its version. Raise it if open runs must not get the new code, and keep the old. Default 1. */
  readonly version?: number
  /** Time for one try, at most '24d'. Default '10m'. */
  readonly timeout?: Duration
  /** After this many failures it is sidelined. Pauses begin at 1 s, and double up to a minute. Default 5. */
  readonly maxAttempts?: number
  /** How many of it each host runs at the same time. Default 100. */
  readonly concurrency?: number
}

/** A task, as `task` returns it. */
export interface Task<Args extends readonly unknown[] = never, Result = unknown> {
  readonly name: string
  readonly version: number
  /** Its function, for unit tests. */
  readonly handler: (context: TaskContext, ...args: Args) => Result | PromiseLike<Result>
}

/** What can wait for other steps. */
export interface StepBuilder {
  /**
   * A task, which runs once all its inputs are there, and is cancelled if one is. In a run it has the name of the task;
   * further uses of the same task are `name#2`, `name#3`.
   */
  run<Args extends readonly unknown[], Result>(task: Task<Args, Result>, ...inputs: NoInfer<TaskInputs<Args>>): Ref<Result>
  /** A timer. */
  sleep(duration: Duration): Ref<void>
}

/** Collects the graph of a run: at most 1,000 tasks, events and timers. */
export interface WorkflowBuilder extends StepBuilder {
  /** A value from outside, given by `run.post`. If none has come `within` this time from the start, it is cancelled. */
  waitForSignal<T>(name: string, options?: { readonly timeout?: Duration }): Ref<T>
  /** An input of one task, undefined at first. `run.replay` sets it, and runs that task and all behind it again. */
  replay<T>(name: string): Ref<T | undefined>
  /** An input that is undefined if it was cancelled. The task is cancelled only if all its inputs are. */
  optional<T>(ref: Ref<T>): Ref<T | undefined>
  /** Steps that wait for these without taking their values. */
  after(...refs: readonly Ref<unknown>[]): StepBuilder
}

export interface WorkflowOptions {
  /** Recorded in each run, to tell which code made its graph. Default 1. */
  readonly version?: number
  /** How long a run is kept once it is completed or cancelled. Applies to all stored runs. Default '30d'. */
  readonly retention?: Duration | 'forever'
  /** As for entities: 1 to 65,536, fixed when first run. Bounds the hosts that own runs, not the workers. Default 16. */
  readonly shards?: number
}

/** What entities and consumers can `send` to a run. */
export interface RunCommands<Input> {
  start(turn: never, input: Input, fairnessKey?: string): void
  signal(turn: never, name: string, data?: unknown): void
  terminate(turn: never): void
}

/** A workflow, as `workflow` returns it. */
export interface Workflow<Input = never, Result = unknown> extends Entity<unknown, unknown, RunCommands<Input>> {
  /** For the compiler only. */
  readonly signature?: (input: Input) => Result
}

/** 'stuck': a task is sidelined, or no host runs it. Other branches go on. */
export type RunStatus = 'running' | 'stuck' | 'completed' | 'terminated'

/**
 * As in Flux. 'pending': waits for inputs. 'running': at a worker, or waits for room at one. 'retrying': will be
 * tried again. 'sidelined': will not, until somebody says so.
 */
export type TaskStatus = 'pending' | 'running' | 'completed' | 'skipped' | 'retrying' | 'sidelined'
export type SignalStatus = 'pending' | 'triggered' | 'skipped'

/** A task, event or timer of a run. Times are the cluster's, in milliseconds since the Unix epoch. */
export interface GraphNode {
  readonly name: string
  readonly type: 'task' | 'signal' | 'replay' | 'timer'
  readonly status: TaskStatus | SignalStatus
  readonly updatedAt: number
  /** `name@version`, for a task. */
  readonly task?: string
  /** The nodes that it depends on. */
  readonly inputs: readonly { readonly from: string; readonly isOptional: boolean }[]
  /** 0, or the number of the last replay that made it run again. */
  readonly execution: number
  /** Failed tries since it last became ready. */
  readonly failures: number
  /** The result of a task, or the data of an event. */
  readonly value?: unknown
  readonly error?: string
  /** It is 'running', but no host runs this task. */
  readonly hasNoWorker?: true
  /** It is an event that is 'pending' only until `dueMs`. */
  readonly isScheduled?: true
  /** When it is tried again, is triggered, or expires. */
  readonly dueAt?: number
}

/** A run at one moment. */
export interface RunGraph {
  readonly workflow: string
  readonly id: string
  readonly version: number
  readonly status: RunStatus
  /** When it got this status. */
  readonly updatedAt: number
  readonly startedAt: number
  readonly input: unknown
  readonly fairnessKey: string
  readonly result?: unknown
  /** Each comes after its inputs. */
  readonly nodes: readonly GraphNode[]
}

/** One line of the audit of a run. */
export interface HistoryEvent {
  /** The number of its commit. */
  readonly revision: number
  readonly timestamp: number
  readonly type:
    | 'started'
    | 'signaled'
    | 'timerFired'
    | 'completed'
    | 'failed'
    | 'skipped'
    | 'reassigned'
    | 'noWorker'
    | 'discarded'
    | 'retried'
    | 'overridden'
    | 'replayed'
    | 'terminated'
    | 'rejected'
  readonly node?: string
  readonly execution?: number
  readonly attempt?: number
  /** The worker, and the time that the try took there. */
  readonly host?: string
  readonly durationMs?: number
  readonly value?: unknown
  readonly error?: string
  /** The nodes that got a new status or execution by it. */
  readonly changes: Readonly<Record<string, TaskStatus | SignalStatus>>
}
