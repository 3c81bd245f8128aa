/** The public types with which callers start runs, list them, and work with a single one. */

import type { Duration } from '../../../../common/base/duration.js'
import type { Instant } from '../../../../common/base/instant.js'
import type { DataArguments } from './sent-types.js'
import type {
  AnyPublished,
  AnySignals,
  AnyUpdates,
  HistoryEvent,
  Journal,
  Labels,
  RunDescription,
  RunOptions,
  RunStatus,
  SentUpdatePart,
  UpdatePart,
  Workflow,
} from './types.js'

/** The options of `app.start`. */
export interface StartOptions<Signals = AnySignals> extends RunOptions<Signals> {
  /**
   * The run id, 1 to 256 characters, of which the first is not `$`.
   * Choosing the id makes `start` safe to repeat.
   * @defaultValue a new unique id
   */
  readonly id?: string | undefined
}

/** The options of `run.result`. A wait also ends when its app closes, and with the HTTP request or the step that has made it. */
export interface ResultOptions {
  /**
   * How long to wait: at most `'24d'`, or `Infinity`. The run continues after a timeout.
   * @defaultValue `Infinity`
   */
  readonly timeout?: Duration | undefined
  /** Ends the wait, which then throws the signal's reason. The run continues. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `app.invoke`. */
export interface InvokeOptions<Signals = AnySignals> extends StartOptions<Signals>, ResultOptions {}

/**
 * A handle to one run of a workflow. A call that changes the run is applied at most once, and resolves when the change
 * is on disk on a majority of replicas.
 *
 * A rejected call throws `RejectedError` with an explanation in `details`. Besides the codes listed per method, these
 * can occur: `NOT_FOUND` (no such run), `UNKNOWN_NAME` (no such step) and `FINISHED` (the run has ended, or is
 * stopping). Since a start that was sent with `ctx.send` may still be on its way, `result`, `signal`, `cancel` and
 * `terminate` wait up to five seconds for the run to appear.
 */
export interface Run<Result = unknown, Signals = AnySignals, Updates = AnyUpdates, Published = AnyPublished> {
  /** The name of the workflow. */
  readonly workflow: string
  /** The run id. */
  readonly id: string
  /**
   * Waits for the run to complete and returns its result. Works from any process for as long as the run is retained.
   * Without a `timeout` or a `signal`, it waits for as long as the run takes.
   *
   * @throws RunOutcomeError `STUCK` if a task of the run or of a descendant is stuck (call again after repairing
   * it), `FAILED` with a `StepError` as its `details`, `CANCELLED`, `TERMINATED`, or `SKIPPED` if the step that the workflow returns was skipped.
   * @throws HoldfastError `DEADLINE_EXCEEDED` on timeout, with the last error if the function or a step keeps failing.
   * `CANCELLED` if the app closes, or if the request of the app's `fetch` route that is waiting ends. `OVERLOADED` if this
   * process has too many waits. In each case, the run continues.
   */
  result(options?: ResultOptions): Promise<Result>
  /**
   * Yields what the run's steps pass to `ctx.write`, from the start or after a position, and ends when the run does. Call
   * `result` for how it has ended. Every reader sees the same events in the same order, and may read at its own pace.
   *
   * @example
   * ```ts
   * for await (const event of run.output()) if (event.type === 'chunk') console.log(event.step, event.chunk)
   * ```
   * @throws RejectedError `NOT_FOUND` if the run does not exist, or `after` belongs to a deleted run with the same id.
   * @throws HoldfastError `COMPACTED` if the next events have been deleted, or `CANCELLED` if the app closes.
   */
  output(options?: OutputOptions): AsyncIterable<OutputEvent>
  /**
   * Sends a signal to `waitForSignal(name)` or `ctx.onSignal(name)`.
   *
   * A workflow function queues its signals, so equal data is a second signal unless it has the same `idempotencyKey`. The
   * run remembers its last 1,000 keys. A graph takes each signal once, and sending the same data again does nothing.
   * With `at` (cluster time, in milliseconds since the Unix epoch), a graph gets the signal at that time.
   *
   * @example
   * ```ts
   * await app.getRun(verifySeller, 's-1').signal('verdict', { ok: true })
   * ```
   * @throws RejectedError `ALREADY_SIGNALED` if it was sent with different data, `EXPIRED` after the signal's
   * timeout in a graph, or `TOO_MANY_SIGNALS` if a function would have over 1,000 or 128 KiB of unread signals.
   */
  signal<Name extends keyof Signals & string>(
    name: Name,
    ...rest: DataArguments<Signals[Name], [options?: SignalOptions]>
  ): Promise<void>
  /**
   * Sends an update to the function's `ctx.onUpdate` handler, and returns its answer. It is queued with the signals.
   *
   * @example
   * ```ts
   * const total = await app.getRun('tab', 't-1').update('add', 250)
   * ```
   * @throws RejectedError as the handler threw it, `FAILED` with a `StepError` as its `details` for any other error,
   * `CANCELLED` if the handler was, `FINISHED` if the run has ended without answering, or any rejection of `signal`.
   * @throws HoldfastError `OUTCOME_UNKNOWN` on timeout, or if the app or the request ends. The update stays queued, or its handler goes on.
   */
  update<Name extends keyof Updates & string>(
    name: Name,
    ...rest: DataArguments<SentUpdatePart<Updates[Name], 'input'>, [options?: UpdateOptions]>
  ): Promise<UpdatePart<Updates[Name], 'output'>>
  /**
   * Returns a value of `ctx.publish`, or undefined if there is none yet. Unless the function is failing, this first lets
   * it start, and receive the earlier signals for which it has a wait or a handler. Also works after the run has ended.
   */
  query<Name extends keyof Published & string>(name: Name): Promise<Published[Name] | undefined>
  /**
   * Yields a value of `ctx.publish` as soon as there is one, and again when it changes. A slow reader skips to the
   * newest. The iteration ends when the run does, when `signal` aborts, or when the app closes.
   *
   * @example
   * ```ts
   * for await (const days of app.getRun('count', 'c-1').watch('days')) console.log(days)
   * ```
   */
  watch<Name extends keyof Published & string>(
    name: Name,
    options?: { readonly signal?: AbortSignal | undefined },
  ): AsyncIterable<Published[Name]>
  /**
   * Replaces the data of a signal or the result of a task, and retries the tasks that failed with the old value.
   *
   * @throws RejectedError `INVALID_STATE` if the step has no value, a task is running with it, or no pending or failed
   * task depends on it.
   */
  override(step: string, data: unknown): Promise<void>
  /**
   * Runs a part of the run again, after a wrong result or a divergence. Also works on a completed run that has no parent.
   *
   * In a graph, `step` names a `w.restartInput`, which gets `value`. Its task and everything downstream run again, at most
   * five times per input. A workflow function goes back to the moment before it asked for `step`, or to the start of its round.
   *
   * The step, those asked for together with it, and all later ones run again, with new idempotency keys, and their output
   * is reset. Such a step that waits for a signal needs a new one. Earlier steps keep their results.
   *
   * Without `step`, a run that has failed, or was cancelled or terminated, is replaced by a new one with the same id and
   * input. That needs `force` unless all its work was undone.
   *
   * @experimental
   * @example
   * ```ts
   * await app.getRun('checkout', 'o-1').restart('price')
   * ```
   * @throws RejectedError `INVALID_STATE` if a graph's task has not ended, if one of those steps is a running command or
   * child, or if one of them has a compensation and may have taken effect. Without `force`, also if a task or inline step
   * would be aborted, or if an entity command, a transaction, a child run, or work that was asked for together with
   * `step` would be repeated, or any work of a diverged run. `TOO_MANY_RESTARTS` after ten restarts in one round.
   */
  restart(step?: string, options?: RestartRunOptions): Promise<void>
  /** Restarts the run without naming a step, as in `run.restart({ force: true })`. @experimental */
  restart(options: Pick<RestartRunOptions, 'force'>): Promise<void>
  /**
   * Immediately retries the named step, or all failed steps, with a fresh attempt count. The retry is passed on to
   * stuck children and their descendants. Returns the number of steps and children retried. Without `step`, a run that
   * has failed starts over as with `restart()`, which counts as one. If it has an input, it then uses the version that it
   * began with.
   *
   * @throws RejectedError `INVALID_STATE` if the named step is neither retrying nor stuck, or if the retry
   * would repeat the effects of a failed child and `force` is not set. Without a name, such a step is left alone, and
   * causes the rejection only if nothing else can be retried. The same holds for a descendant that needs a decision;
   * the error names it.
   */
  retry(step?: string, options?: RetryRunOptions): Promise<number>
  /**
   * Sets the result of a task or inline step without running it, or ends a sleep now. A sleep takes no result.
   *
   * @throws RejectedError `INVALID_STATE` unless the step has failed, has no worker, or is a sleep that is under way.
   */
  complete(step: string, result?: unknown): Promise<void>
  /**
   * Cancels the run's steps and children, lets its function unwind, and runs the compensations. Resolves once the
   * request is stored; `result()` rejects with `CANCELLED` once all that is done, or with `FAILED` if the run was
   * already failing.
   *
   * @throws RejectedError `FINISHED` if the run has its result, has failed or was terminated.
   */
  cancel(): Promise<void>
  /** Ends the run and its children at once, without compensating. Running tasks are aborted, and their results discarded. */
  terminate(): Promise<void>
  /**
   * Permanently deletes a run that has ended, with its history, journal, output, large values and child runs. Resolves
   * with false if there was no such run. It waits for a run that is just ending, and is safe to repeat. It needs the
   * permission `repair` for each workflow involved.
   *
   * @throws RejectedError `INVALID_STATE` if the run is open; cancel or terminate it first.
   * @throws HoldfastError `FAILED_PRECONDITION` if a child is open or a message is undelivered after the app's timeout.
   * Other children may have been deleted by then.
   * @example
   * ```ts
   * await app.getRun('quote', 'q-17').delete()
   * ```
   */
  delete(): Promise<boolean>
  /** Returns the status and value of every step. Reads the store directly, so no host is needed. */
  describe(): Promise<RunDescription>
  /** Returns the run's events, oldest first. Reads the store directly, so no host is needed. @diagnostic */
  history(): Promise<HistoryEvent[]>
  /**
   * Returns the turns of a workflow function's current round. Reads the store directly, so no host is needed.
   *
   * @throws RejectedError `INVALID_STATE` if the workflow is a graph.
   */
  journal(): Promise<Journal>
}

/** The options of `run.signal`. */
export interface SignalOptions {
  /** When a graph gets the signal, in cluster time. A workflow function takes no scheduled signals. */
  readonly at?: number | Instant | undefined
  /** Makes the call safe to repeat. */
  readonly idempotencyKey?: string | undefined
  /** The `question` of the wait that this answers. Unless that is open and unanswered, the rejection is `NOT_WAITING`. */
  readonly question?: string | undefined
}

/** The options of `run.update`. */
export interface UpdateOptions extends ResultOptions {
  /** Makes the call safe to repeat: it then returns the same answer. A run keeps its last 1,000 answers. */
  readonly idempotencyKey?: string | undefined
}

/** The options of `run.output`. */
export interface OutputOptions {
  /**
   * The `position` of the last event that the reader has handled.
   * @defaultValue the stream is read from its start
   */
  readonly after?: string | undefined
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined
}

/** An event of a run's output. After a step's last `reset`, its chunks come from the attempt that gave its result. */
export type OutputEvent = {
  /** The name of the step. After `continueAsNew`, it ends with the number of the round, as in `answer@1`. */
  readonly step: string
  /** An opaque value for the option `after`. */
  readonly position: string
} & (
  | {
      /** The step has called `ctx.write`. */
      readonly type: 'chunk'
      /** The value that it has written. */
      readonly chunk: unknown
    }
  | {
      /** The step has started again, or got its result in another way. Discard its earlier chunks. */
      readonly type: 'reset'
    }
  | {
      /** A child of the step has output, which is a stream of its own. It replaces an earlier child of the same `item`. */
      readonly type: 'child'
      /** The child's workflow, for `app.getRun`. */
      readonly workflow: string
      /** The id of the child run. */
      readonly id: string
      /** The index of the item, if the step is a map. */
      readonly item?: number
      /** If the child's id was chosen, the `startedAt` of its description. A later run with that id has another. */
      readonly startedAt?: number
    }
)

/**
 * The options of `run.retry`.
 * @inline
 */
export interface RetryRunOptions {
  /**
   * Goes ahead even if that repeats effects that were not undone, such as the effects of a failed child run.
   * @defaultValue false
   */
  readonly force?: boolean | undefined
}

/**
 * The options of `run.restart`.
 * @inline
 */
export interface RestartRunOptions extends RetryRunOptions {
  /** The new value of the restart input. A graph requires it, and a workflow function takes none. */
  readonly value?: unknown
}

/** One run, as listed by `app.listRuns`. */
export interface RunSummary {
  /** The run id. */
  readonly id: string
  /** The run's status at the time of listing. */
  readonly status: RunStatus
  /** When the status last changed, in milliseconds since the Unix epoch. */
  readonly updatedAt: number
}

/** Selects the runs of `app.listRuns`. */
export interface RunFilter {
  /** The workflow, or its name. */
  readonly workflow: Workflow | string
  /**
   * Matches only runs with this status.
   * @defaultValue any status
   */
  readonly status?: RunStatus | undefined
  /** Matches only runs that have all these labels. The cost follows the number of runs with the rarest of them. */
  readonly labels?: Labels | undefined
  /** Matches only the open runs that the current code cannot replay. See {@link RunCodeCounts.diverged}. */
  readonly diverged?: true | undefined
  /** Matches only runs whose `updatedAt` is at or after this time, in milliseconds since the Unix epoch. */
  readonly since?: number | Instant | undefined
  /** Matches only runs whose `updatedAt` is before this time. */
  readonly until?: number | Instant | undefined
  /** For pagination: the last run of the previous page. */
  readonly after?: Pick<RunSummary, 'id' | 'updatedAt'> | undefined
  /**
   * The maximum number of runs.
   * @defaultValue no limit
   */
  readonly limit?: number | undefined
}

/** A patch of a workflow function, and how many open runs keep it from being retired. @experimental */
export interface PatchStatus {
  /** The name that the code passes to `ctx.patched`. */
  readonly name: string
  /** The method of `ctx` with which the code must name the patch while `runs` is above 0. */
  readonly call: 'patched' | 'deprecatePatch'
  /**
   * The open runs that need that call. Once this, `unchecked`, `notHosted` and `diverged` are 0, and all hosts have the
   * same code, `patched` can become `deprecatePatch`, or `deprecatePatch` can be deleted.
   */
  readonly runs: number
}

/**
 * How the open runs of a workflow function stand with its current code. Hosts replay all of them in the background after
 * each deploy or rollback, and whenever one of your own hosts starts or stops. For a graph, all counts are 0.
 */
export interface RunCodeCounts {
  /**
   * The runs that the code cannot replay, or for which it lacks a patch. They go on by themselves once that is fixed.
   *
   * @diagnostic
   */
  readonly diverged: number
  /**
   * The runs that have yet to be replayed. Until this is 0, `diverged` and the counts of patches may be too low.
   *
   * @diagnostic
   */
  readonly unchecked: number
  /**
   * The runs that were not replayed, because no host had their version. The counts of patches may be too low by these.
   *
   * @diagnostic
   */
  readonly notHosted: number
  /** The runs that use another `version` of the function than new runs do. `requiredTasks` says which. @diagnostic */
  readonly onOldVersion: number
  /** The runs in whose current round some call of `ctx.patched` has returned false. @diagnostic */
  readonly onOldPatch: number
  /** Those runs by the name of the patch. No run that was replayed needs the old branch of any other. @diagnostic */
  readonly byOldPatch: Readonly<Record<string, number>>
  /**
   * The patches that the code has named in the last replay of the open runs, by name. Those runs need no other.
   *
   * @experimental
   */
  readonly patches: readonly PatchStatus[]
}

/** The number of a workflow's runs in each status. */
export interface RunCounts extends Readonly<Record<RunStatus, number>>, RunCodeCounts {
  /**
   * For each task, as `name@version`, the number of running or stuck runs that have it among their steps.
   *
   * @diagnostic
   */
  readonly requiredTasks: Readonly<Record<string, number>>
}

/**
 * The runs that match a filter, most recently updated first. They are read in pages, so a run whose status changes
 * during the iteration may be missed, but none is listed twice. The iteration throws if a range is unavailable.
 *
 * The repairs miss no run. They first select all matching runs, and then act on each of them once, even if
 * its status has changed since. Runs that start later are not affected.
 */
export interface RunList extends AsyncIterable<RunSummary> {
  /**
   * Counts the workflow's runs that have the filter's labels, ignoring the rest of the filter. Reads one row per shard,
   * and with labels one per run. Labels restrict only the counts by status.
   */
  counts(): Promise<RunCounts>
  /**
   * Calls {@link Run.retry} for all matching open runs. Returns the number of runs that had something to retry. If the
   * filter's status is that of an ended run, such as `'failed'`, those runs start over. The runs of an ordered queue then
   * keep their order, and the filter's `limit` takes the first of them.
   *
   * @throws HoldfastError if some runs could not be retried, or have refused to retry `step`, after retrying the others.
   * The message has both numbers, and the reason of one run.
   */
  retry(step?: string, options?: RetryRunOptions): Promise<number>
  /**
   * Calls {@link Run.restart} for all matching runs. Ended runs match only if the filter names their status. Returns
   * their number. It keeps the order of a queue, and throws, like `retry`.
   *
   * @experimental
   * @example
   * ```ts
   * await app.listRuns({ workflow: 'order', diverged: true }).restart('charge')
   * ```
   */
  restart(step?: string, options?: RestartRunOptions): Promise<number>
  /** Calls {@link Run.complete} for all matching open runs. Returns their number, and throws like `retry`. */
  complete(step: string, result?: unknown): Promise<number>
  /** Calls {@link Run.override} for all matching open runs. Returns their number, and throws like `retry`. */
  override(step: string, data: unknown): Promise<number>
  /** Cancels all matching runs that are running or stuck. Returns their number. Its order and errors are those of `terminate`. */
  cancel(): Promise<number>
  /**
   * Terminates all matching runs that are running or stuck. Returns their number. Runs that hold a permit or a worker's slot
   * come last, so that those that wait for it do not begin.
   *
   * @throws HoldfastError if some runs could not be terminated, after terminating the others. The message has both
   * numbers. If a shard cannot be reached, the runs that hold a permit or a slot remain too.
   */
  terminate(): Promise<number>
  /**
   * Deletes all matching runs as {@link Run.delete} does, and returns their number.
   *
   * @throws HoldfastError if some runs are open or could not be deleted, after deleting the others. With `labels`, and
   * neither `status` nor `until`, that includes a run whose id was reused meanwhile, because the id keeps its history.
   */
  delete(): Promise<number>
}

/** The methods of an `App` that start and find workflow runs. */
export interface WorkflowClient {
  /** Starts a run of a workflow that takes no input. To give options, pass `undefined` as the input. */
  start<Result, Signals = AnySignals, Updates = AnyUpdates, Published = AnyPublished>(
    workflow: Workflow<void, Result, Signals, Updates, Published>,
  ): Promise<Run<Result, Signals, Updates, Published>>
  /** Starts a run by workflow name. A host builds the graph; an error in doing so is thrown as `COMMAND_FAILED`. */
  start(workflow: string, input?: unknown, options?: StartOptions): Promise<Run>
  /**
   * Starts a run, and resolves once it is stored. If a run with the same id and input exists, returns that run.
   *
   * @example
   * ```ts
   * const run = await app.start(quote, ['pen', 'paper'], { id: 'q-1' })
   * console.log(await run.result())
   * ```
   * @throws RejectedError `ALREADY_STARTED` if the id is in use with a different input or different labels.
   * @throws HoldfastError `INVALID_ARGUMENT` for an invalid graph, or `TOO_LARGE` if the input exceeds 32 MiB, or the
   * graph 512 KiB apart from a large input.
   */
  start<Input, Result, Signals = AnySignals, Updates = AnyUpdates, Published = AnyPublished>(
    workflow: Workflow<Input, Result, Signals, Updates, Published>,
    input: NoInfer<Input>,
    options?: StartOptions<NoInfer<Signals>>,
  ): Promise<Run<Result, Signals, Updates, Published>>
  /** Invokes a function or workflow that takes no input. */
  invoke<Result>(workflow: Workflow<void, Result>): Promise<Result>
  /** Invokes a function or workflow by name. */
  invoke(workflow: string, input?: unknown, options?: InvokeOptions): Promise<unknown>
  /**
   * Starts a function or workflow, and waits for its result. With an `id`, a repeated call returns the same result.
   *
   * @example
   * ```ts
   * const price = await app.invoke(quote, ['pen', 'paper'], { timeout: '1m' })
   * ```
   * @throws RunOutcomeError `FAILED` with a `StepError` as its `details`, or any error of `start` and `Run.result`.
   */
  invoke<Input, Result, Signals = AnySignals>(
    workflow: Workflow<Input, Result, Signals>,
    input: NoInfer<Input>,
    options?: InvokeOptions<NoInfer<Signals>>,
  ): Promise<Result>
  /** Returns a handle to a run. Makes no request, and does not check that the run exists. */
  getRun<Result, Signals = AnySignals, Updates = AnyUpdates, Published = AnyPublished>(
    workflow: Workflow<never, Result, Signals, Updates, Published> | string,
    id: string,
  ): Run<Result, Signals, Updates, Published>
  /**
   * Selects runs to iterate over, count, retry or terminate. Iterating and counting need no host.
   *
   * @example
   * ```ts
   * for await (const { id } of app.listRuns({ workflow: quote, status: 'stuck' })) console.log(id)
   * ```
   */
  listRuns(filter: RunFilter): RunList
}
