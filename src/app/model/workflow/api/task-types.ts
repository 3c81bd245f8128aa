/** The public types of a task: its options, and the context that its handler gets. */

import type { Holdfast } from '../../../../client/types.js'
import type { Duration } from '../../../../common/base/duration.js'
import type { LeveledLogger } from '../../../../common/base/logger.js'
import type { App } from '../../app-types.js'
import type { Limits } from '../../limit/types.js'
import type { AnyTask } from './types.js'

/** The first argument of a task handler. */
export interface TaskContext {
  /** The name of the workflow. */
  readonly workflow: string
  /** The id of the run. */
  readonly runId: string
  /**
   * A key with which other systems can deduplicate this task's effects. It is the same for all attempts of this step,
   * on any host, and changes only when the step is meant to run again, as in `run.restart`. It is opaque, and has at most
   * 36 ASCII characters, so it can be an HTTP header or the id of another run. It derives from the run's id and
   * input, and from the step's name and arguments, so the same work has the same key after a restore from a backup. For
   * an inline step, see {@link StepOptions.subject}.
   */
  readonly idempotencyKey: string
  /** The attempt number, starting at 1. Attempts that were lost with their host are not counted. */
  readonly attempt: number
  /**
   * Aborted when the result is no longer needed: on a timeout, a restart, host shutdown, or the end of the run. Once a
   * handler has read it, what it returns after such an abort does not count, because it may have stopped early.
   */
  readonly signal: AbortSignal
  /** The store client of the host that runs this attempt. */
  readonly db: Holdfast
  /** That host's app. Calls made through it are repeated with each attempt; `w.call` applies a command once. */
  readonly app: App
  /** That host's logger. It adds the fields `workflow`, `runId`, `task` and `attempt` to each line. */
  readonly log: LeveledLogger
  /** In a compensation, the `idempotencyKey` of the step that it undoes. */
  readonly compensates: string | undefined
  /** The last stored value that an earlier attempt passed to `progress`. */
  readonly lastProgress: unknown
  /**
   * Sends a heartbeat. A `value` of up to 1 KiB is also a checkpoint, which is stored at most every 10 seconds and when
   * the attempt fails. After a crash, the next attempt may therefore get an older one.
   *
   * @throws HoldfastError `TOO_LARGE` or `INVALID_ARGUMENT` if the value cannot be stored.
   */
  progress(value?: unknown): void
  /**
   * Adds a chunk to the run's output, which `run.output()` reads. A chunk is any storable value of up to 64 KiB, and an
   * attempt may write 16 MiB. Chunks are stored within about 50 ms, and before the attempt's result. Those written after
   * the handler has ended are dropped. The function needs no `this`, so it can be passed as a callback.
   *
   * @example
   * ```ts
   * const answer = task('answer', (ctx, prompt: string) => model.complete(prompt, { onToken: ctx.write }))
   * ```
   * @throws HoldfastError `TOO_LARGE` or `INVALID_ARGUMENT` if the chunk cannot be stored. An attempt that fails with
   * this error, or has it as a `cause`, is not retried.
   * @throws HoldfastError `OVERLOADED` if 128 MiB of this host's output are waiting to be stored. That is retried.
   */
  readonly write: (chunk: unknown) => void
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
   * The time after which an attempt's `ctx.signal` is aborted, at most `'24d'`. The attempt ends only when its handler
   * does, so pass the signal on to slow calls. A handler that ignores it for five seconds makes the run stuck.
   * @defaultValue `'10m'`
   */
  readonly timeout?: Duration
  /**
   * The step fails after this many failed attempts. Up to 100 that throw `RetryAfter` are not counted.
   * @defaultValue 5
   */
  readonly maxAttempts?: number
  /**
   * The delay between attempts starts at `initial`, and grows by `factor` up to `max`. Each is randomly shortened by up
   * to 20%.
   * @defaultValue `{ initial: '1s', factor: 2, max: '1m' }`
   */
  readonly backoff?: { readonly initial?: Duration; readonly factor?: number; readonly max?: Duration }
  /**
   * An attempt times out if it does not call `ctx.progress` for this long.
   * @defaultValue no heartbeats are required
   */
  readonly heartbeatTimeout?: Duration
  /**
   * How many attempts of this task each host runs concurrently. This protects the host, and the total grows with the
   * number of hosts. To protect another system, use `limit`. An attempt keeps the permits of its limits while it waits for
   * its turn on a host, so if other work shares those limits, use a further `limit` instead of this option.
   * @defaultValue 100, or the number of cores if the task is isolated
   */
  readonly concurrencyPerHost?: number
  /**
   * The limits across all hosts that each attempt must stay within. Meanwhile the step is `waiting`, and its `timeout`
   * has not begun. Adding or removing a limit affects only steps that are created afterwards.
   * @defaultValue none
   */
  readonly limit?: Limits
  /**
   * Runs each attempt in a reusable subprocess, which is killed at `timeout` or `memoryMb`. Use it for code that is
   * CPU-bound or may crash. A self-managed host needs `isolatedModule`; `simulate()` runs the task in process.
   * @experimental
   * @defaultValue false
   */
  readonly isolated?: boolean
  /**
   * The limit on the resident memory of each subprocess of an isolated task, in MiB. At least 128.
   * @experimental
   * @defaultValue 512
   */
  readonly memoryMb?: number
}

/** A task definition, as returned by {@link task}. */
export interface Task<
  Args extends readonly unknown[] = never,
  Result = unknown,
  HandlerArgs extends readonly unknown[] = Args,
> extends AnyTask {
  /** Carries the type of what a step passes, which a schema may parse into `HandlerArgs`. It does not exist at run time. */
  readonly '~args'?: (...args: Args) => void
  /** The task's function, which unit tests can call directly. */
  readonly handler: (context: TaskContext, ...args: HandlerArgs) => Result | PromiseLike<Result>
  /**
   * Returns this task with further limits, for one step. They replace the task's own limits of the same name.
   *
   * @example
   * ```ts
   * const perItem = limit('per-item', { concurrency: 1, perKey: true })
   * w.run(price.withLimit(perItem.key('apple')), 'apple')
   * ```
   */
  withLimit(limit: Limits): Task<Args, Result, HandlerArgs>
}
