import type { Duration } from '../../common/base/duration.js'
import type { HistoryEvent, RunGraph, RunStatus, Workflow } from '../workflow/types.js'

export interface StartOptions {
  /** 1 to 256 characters. With an id of your own `start` is safe to repeat. Default: a new one, which saves a read. */
  readonly id?: string | undefined
  /** Where tasks wait for room, keys take turns: use the tenant, say. Default: one key for all runs. */
  readonly fairnessKey?: string | undefined
}

/**
 * One run of a workflow. A call that changes it resolves once that is on disk on a majority, and runs at most once. If the
 * run says no, it throws `Refused`, with a sentence as `details`: NOT_FOUND, UNKNOWN_NAME, FINISHED, or as listed.
 */
export interface Run<Result = unknown> {
  readonly workflow: string
  readonly id: string
  /**
   * Waits until the run is completed. Can be asked from any process, as long as the run is kept. `deadlineMs`: up to
   * 600,000, or Infinity; default: that of the app.
   * @throws Refused STUCK: a task is sidelined; ask again after the repair. CANCELLED. SKIPPED: the run is
   * completed, but what it returns was cancelled. HoldfastError DEADLINE_EXCEEDED: the run goes on.
   */
  result(options?: { readonly timeout?: Duration | undefined }): Promise<Result>
  /**
   * Triggers an event, now or `at` a time of the cluster (milliseconds since the Unix epoch). May be repeated.
   * @throws Refused ALREADY_SIGNALED, with other data; EXPIRED.
   */
  signal(name: string, data?: unknown, options?: { readonly at?: number | Date | undefined }): Promise<void>
  /**
   * Changes the data of an event, or the result of a task. Tasks that have failed with it are tried again.
   * @throws Refused INVALID_STATE: a task is running with it, or none has yet to run.
   */
  override(name: string, data: unknown): Promise<void>
  /**
   * Sets a replay event: its task and all behind it run again, under the next execution version. Also for a completed run.
   * @throws Refused INVALID_STATE: the task has neither completed nor failed. TOO_MANY_REPLAYS: the sixth time.
   */
  replay(name: string, data: unknown): Promise<void>
  /**
   * Gives a task that is errored or sidelined all its tries again, at once; by default all such. Returns their number.
   * @throws Refused INVALID_STATE
   */
  retry(task?: string): Promise<number>
  /**
   * Sets the result of a task that has failed, or that no host runs, without running it.
   * @throws Refused INVALID_STATE
   */
  complete(task: string, result?: unknown): Promise<void>
  /** Ends the run for good. Running tasks are aborted, and their results discarded. */
  terminate(): Promise<void>
  /** Read from the store, like the log: no host has to run. */
  graph(): Promise<RunGraph>
  /** All that has happened, oldest first. */
  history(): Promise<HistoryEvent[]>
}

export interface RunSummary {
  readonly id: string
  readonly status: RunStatus
  /** When it got this status. */
  readonly updatedAt: number
}

export interface RunFilter {
  readonly workflow: Workflow | string
  /** Default: any status. */
  readonly status?: RunStatus | undefined
  /** Only runs that got their status at or after `since`, and before `until`; milliseconds since the Unix epoch. */
  readonly since?: number | Date | undefined
  readonly until?: number | Date | undefined
  /** Continues behind this run of an earlier search. */
  readonly after?: Pick<RunSummary, 'id' | 'updatedAt'> | undefined
  /** Default: all. */
  readonly limit?: number | undefined
}

export interface RunCounts extends Readonly<Record<RunStatus, number>> {
  /** How many of the running and stuck ones name each task, by `name@version`. */
  readonly requiredTasks: Readonly<Record<string, number>>
}

/**
 * The runs that match a filter, newest first, read in pages. One whose status changes meanwhile may be missed. If a range
 * does not answer, the search fails.
 */
export interface RunList extends AsyncIterable<RunSummary> {
  /** Of all runs of the workflow, whatever else the filter says. Reads one row per group. */
  counts(): Promise<RunCounts>
  /** `retry()` of each that is open. Returns the number of runs in which a task had failed. */
  retry(): Promise<number>
  /** `cancel()` of each that is open. Returns their number. */
  terminate(): Promise<number>
}

/** The workflows of an app. */
export interface WorkflowClient {
  /**
   * Starts a run, and resolves once it is stored. With the id and the input of an existing run, it returns that one. Given
   * the name of a workflow, its host builds the graph, and what goes wrong in that is COMMAND_FAILED.
   * @throws Refused ALREADY_STARTED, with another input. HoldfastError INVALID_ARGUMENT, for a graph that can't run;
   * TOO_LARGE: input, graph and results of a run take at most 512 KiB.
   */
  start<Input, Result>(
    workflow: Workflow<Input, Result>,
    input: NoInfer<Input>,
    options?: StartOptions,
  ): Promise<Run<Result>>
  /** Starts a run of a workflow that takes no input. To give options, pass `undefined` as the input. */
  start<Result>(workflow: Workflow<void, Result>): Promise<Run<Result>>
  /** Starts a run by workflow name. A host builds the graph; an error in doing so is thrown as `COMMAND_FAILED`. */
  start(workflow: string, input?: unknown, options?: StartOptions): Promise<Run>
  /** A handle; it costs nothing. */
  getRun<Result>(workflow: Workflow<never, Result> | string, id: string): Run<Result>
  listRuns(filter: RunFilter): RunList
}
