import type { Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type LeveledLogger, toLeveledLogger } from '../../../common/base/logger.js'
import type { Logger } from '../../../common/base/ports.js'
import { messageOf } from '../../entity/outcome.js'
import { decodeArguments } from '../../entity/values.js'
import { sizeOfResult } from '../../workflow/commands.js'
import { describeFailure } from '../../workflow/failure.js'
import type { JobOutcome } from '../../workflow/jobs.js'
import type { Progress } from '../../workflow/run.js'
import { NonRetryableError, RetryAfter, retryDelayMs, SkipBranch, type TaskDefinition } from '../../workflow/task.js'
import type { TaskContext } from '../../workflow/task-types.js'
import { callHandler, logUnhandledRejection } from '../call-handler.js'
import { type TaskIsolation, UnstorableResultError } from '../isolation.js'
import type { Job, Respond } from '../messages.js'
import type { AppPorts, HandlerScope } from '../ports.js'
import type { Span } from '../tracing.js'
import type { App } from '../types.js'
import { callTask } from './call-task.js'
import { Heartbeats } from './heartbeats.js'

/** A handler that ignores its abort signal keeps its slot for this long. */
const ABANDONED_AFTER_MS = 60_000
const LATE_CAUSES = { 'timed out': 'the timeout', rejected: 'an unhandled rejection', aborted: 'the task was aborted' }

export interface ExecutionHost {
  readonly ports: AppPorts
  readonly app: string
  /** What tasks get as `ctx.app`. */
  readonly client: App
  readonly name: string
  report(execution: JobExecution, outcome: JobOutcome, durationMs: number): void
  /** Called exactly once, when the handler has finished, has been abandoned, or will never be called. */
  onStopped(execution: JobExecution): void
}

/** Runs one job on a worker: calls the task's handler, enforces its timeout, and reports the outcome. */
export class JobExecution {
  readonly job: Job
  /** The shard owners to notify when the worker no longer has this job. */
  readonly waitingOwners = new Map<object, Respond>()
  isStopped = false
  readonly #host: ExecutionHost
  readonly #task: TaskDefinition
  readonly #scope: HandlerScope
  #phase: 'waiting' | 'running' | 'timed out' | 'rejected' | 'aborted' | 'ended' = 'waiting'
  #controller: AbortController | null = null
  /** Null until the handler is called. The start of a subprocess does not count toward the timeouts. */
  #startedMs: number | null = null
  #killSubprocess: (() => void) | undefined
  #heartbeats: Heartbeats | null = null
  #span: Span | undefined
  #isCancelled = false
  #isSignalUsed = false

  #cancelTimer = () => {}

  constructor(host: ExecutionHost, task: TaskDefinition, job: Job) {
    this.job = job
    this.#host = host
    this.#task = task
    this.#scope = {
      description: `task ${job.task} of ${job.type}/${job.id}`,
      logFields: { run: `${job.type}/${job.id}`, task: job.task },
      timeoutMs: task.timeoutMs,
      job: { name: job.name, host: host.name, maxAttempts: task.maxAttempts },
      onUnhandledRejection: (error) => this.#onUnhandledRejection(error),
    }
  }

  /** Created lazily, because constructing an AbortController takes longer than many tasks do. */
  get controller(): AbortController {
    this.#controller ??= new AbortController()
    return this.#controller
  }

  /** The handler's `ctx.signal`. */
  get signal(): AbortSignal {
    this.#isSignalUsed = true
    return this.controller.signal
  }

  get progress(): Progress | undefined {
    return this.#heartbeats?.progress
  }

  heartbeat(value: unknown): void {
    if (this.#phase === 'running') this.#startHeartbeats().beat(value, this.#host.client.nowMs())
  }

  async run(): Promise<void> {
    if (this.#phase !== 'waiting') return
    this.#phase = 'running'
    const isolation = this.#isolation()
    if (isolation === undefined) this.#startTimers()
    const span = this.#startSpan()
    let value: unknown
    try {
      const context = new Context(this.#host, this)
      // Resolve inside the span, because a lazy thenable such as a query builder starts its work in `then`.
      const call = () => Promise.resolve(this.#callHandler(context, isolation))
      value = await callHandler(this.#host.ports, this.#scope, span ? () => span.run(call) : call)
    } catch (error) {
      return this.#end(() => this.#outcomeOfError(error))
    }
    this.#end(() => resultOf(value))
  }

  /** Aborts the job for a shutdown, and reports that, so that it does not count as lost in a crash. */
  interrupt(): void {
    if (this.#phase !== 'waiting' && this.#phase !== 'running') return
    const durationMs = this.#phase === 'running' ? this.#elapsedMs() : 0
    this.abort('the host is shutting down')
    this.#host.report(this, { type: 'interrupted' }, durationMs)
  }

  /** Signals the handler, but reports only once it has ended or timed out, because compensations wait for that. */
  cancel(): void {
    const reason = new HoldfastError('CANCELLED', 'the run has failed or was cancelled')
    this.#isCancelled = true
    if (this.#phase === 'running')
      this.#host.ports.userCode.runHandler(this.#scope, () => this.controller.abort(reason))
    if (this.#phase !== 'waiting') return
    this.abort(reason.message)
    this.#host.report(this, { type: 'aborted' }, 0)
  }

  abort(reason: string): void {
    if (this.#phase === 'running') return this.#signal('aborted', new HoldfastError('CANCELLED', reason))
    if (this.#phase !== 'waiting') return
    this.#phase = 'ended'
    this.stop()
  }

  /** Releases the job's slot and cancels its timer. */
  stop(): void {
    this.#cancelTimer()
    this.#heartbeats?.stop()
    if (this.isStopped) return
    this.isStopped = true
    this.#host.onStopped(this)
  }

  #isolation(): TaskIsolation | undefined {
    const { isolation } = this.#host.ports
    return this.#task.isolation !== null || (this.job.isSuspect && isolation?.isolatesSuspects) ? isolation : undefined
  }

  #callHandler(context: TaskContext, isolation: TaskIsolation | undefined): unknown {
    const { handler } = this.#task
    const { args } = this.job
    if (isolation === undefined) return callTask(handler, context, args)
    const onStart = (kill: () => void) => {
      this.#killSubprocess = kill
      this.#startTimers()
    }
    return isolation
      .run({ task: this.#task, context, args, traceparent: this.#span?.traceparent, onStart })
      .finally(() => {
        // The subprocess may serve another attempt from now on.
        this.#killSubprocess = undefined
      })
  }

  #startTimers(): void {
    const { clock } = this.#host.ports
    const { timeoutMs } = this.#task
    this.#startedMs = clock.monotonicMs()
    this.#cancelTimer = clock.setTimer(timeoutMs, () => this.#timeOut())
    if (this.#task.heartbeatTimeoutMs !== null) this.#startHeartbeats()
  }

  #startSpan(): Span | undefined {
    const { type, id, task, attempt, traceparent } = this.job
    this.#span = this.#host.ports.tracer?.startSpan(`task ${task}`, {
      kind: 'CONSUMER',
      parent: traceparent,
      attributes: { 'holdfast.type': type, 'holdfast.id': id, 'holdfast.attempt': attempt },
    })
    return this.#span
  }

  #endSpan(outcome: JobOutcome['type'], error?: string): void {
    this.#span?.end({ 'holdfast.outcome': outcome }, error)
    this.#span = undefined
  }

  #startHeartbeats(): Heartbeats {
    const { heartbeatTimeoutMs } = this.#task
    this.#heartbeats ??= new Heartbeats(this.#host.ports.clock, heartbeatTimeoutMs, {
      onMissed: () => this.#timeOut(`the task did not call ctx.progress for ${heartbeatTimeoutMs} ms`),
      onCheckpointDue: () => this.#host.report(this, { type: 'progressed' }, this.#elapsedMs()),
    })
    return this.#heartbeats
  }

  #end(getOutcome: () => JobOutcome): void {
    const outcome = getOutcome()
    // A handler that blocked the event loop may have kept the timeout from firing.
    if (this.#phase === 'running' && this.#elapsedMs() > this.#task.timeoutMs) this.#timeOut()
    // A cancelled handler that never looked at its signal has run to its end, so its result is complete.
    if (this.#phase === 'running' && this.#isCancelled && this.#isSignalUsed && outcome.type === 'completed') {
      this.#host.report(this, { type: 'aborted' }, this.#elapsedMs())
      this.#phase = 'aborted'
    }
    this.#endSpan(
      this.#phase === 'running' ? outcome.type : 'aborted',
      outcome.type === 'failed' ? outcome.error : undefined,
    )
    // An aborted handler may return a partial result, so that is reported as 'late' and only appears in the history.
    if (this.#phase === 'running') this.#host.report(this, outcome, this.#elapsedMs())
    else if (outcome.type === 'completed') {
      const cause = LATE_CAUSES[this.#phase as keyof typeof LATE_CAUSES]
      this.#host.report(this, { ...outcome, type: 'late', error: `the result came after ${cause}` }, this.#elapsedMs())
    }
    this.#phase = 'ended'
    this.stop()
  }

  #onUnhandledRejection(error: unknown): void {
    logUnhandledRejection(this.#host.ports.logger, this.#scope.description, error)
    if (this.#phase !== 'running') return
    const outcome = this.#outcomeOfError(error)
    // The handler is still running, so it may yet have an effect.
    this.#host.report(this, outcome.type === 'failed' ? { ...outcome, isDefinite: false } : outcome, this.#elapsedMs())
    this.#signal('rejected', error)
  }

  #timeOut(message = `the task timed out after ${this.#task.timeoutMs} ms`): void {
    const error = new HoldfastError('DEADLINE_EXCEEDED', message)
    this.#killSubprocess?.()
    this.#host.report(this, this.#outcomeOfError(error), this.#elapsedMs())
    this.#signal('timed out', error)
  }

  #signal(phase: keyof typeof LATE_CAUSES, reason: unknown): void {
    this.#phase = phase
    if (phase === 'aborted') this.#endSpan('aborted')
    else this.#endSpan('failed', messageOf(reason))
    this.#heartbeats?.stop()
    this.#cancelTimer()
    this.#cancelTimer = this.#host.ports.clock.setTimer(ABANDONED_AFTER_MS, () => this.stop())
    this.#host.ports.userCode.runHandler(this.#scope, () => this.controller.abort(reason))
  }

  #outcomeOfError(error: unknown): JobOutcome {
    if (error instanceof SkipBranch) return { type: 'skipped', error: messageOf(error.message) }
    const { type, id, task, attempt } = this.job
    const isDefinite = error instanceof NonRetryableError
    if (this.#isCancelled && !isDefinite) return { type: 'aborted' }
    const maxAttempts = isDefinite || error instanceof UnstorableResultError ? 1 : this.#task.maxAttempts
    if (this.#phase === 'running') {
      const message = `${task} of ${type}/${id} failed, attempt ${attempt}${attempt < maxAttempts ? '' : ', giving up'}: ${messageOf(error)}`
      this.#host.ports.logger.log(attempt < maxAttempts ? 'info' : 'warn', message, isDefinite ? {} : { error })
    }
    const delayMs =
      error instanceof RetryAfter
        ? error.delayMs
        : retryDelayMs(this.#task.backoff, attempt, this.#host.ports.random.next())
    return {
      type: 'failed',
      error: messageOf(error),
      failure: describeFailure(error),
      maxAttempts,
      delayMs,
      ...(isDefinite && { isDefinite }),
    }
  }

  #elapsedMs(): number {
    return this.#startedMs === null ? 0 : Math.floor(this.#host.ports.clock.monotonicMs() - this.#startedMs)
  }
}

/**
 * A result that cannot be stored is not retried: another attempt would repeat the task's effects and fail the same way.
 */
function resultOf(value: unknown): JobOutcome {
  try {
    return { type: 'completed', value, bytes: sizeOfResult(value) }
  } catch (error) {
    const code = error instanceof HoldfastError ? `${error.code}: ` : ''
    return { type: 'failed', error: code + messageOf(error), maxAttempts: 1 }
  }
}

class Context implements TaskContext {
  readonly workflow: string
  readonly runId: string
  readonly idempotencyKey: string
  readonly attempt: number
  readonly compensates: string | undefined
  readonly lastProgress: unknown
  readonly db: Holdfast
  readonly app: App
  readonly #logger: Logger
  readonly #execution: JobExecution

  constructor({ app, client, ports }: ExecutionHost, execution: JobExecution) {
    const { type, id, jobId, attempt, compensates, progress } = execution.job
    const keyOf = (step: NonNullable<Job['compensates']>) =>
      `${app}/${type}/${id}/${step.node}.${step.execution}@${jobId.startedAt}`
    this.workflow = type
    this.runId = id
    this.idempotencyKey = keyOf(jobId)
    this.compensates = compensates && keyOf(compensates)
    this.lastProgress = progress && decodeArguments(progress)[0]
    this.attempt = attempt
    this.db = ports.db
    this.app = client
    this.#logger = ports.logger
    this.#execution = execution
  }

  readonly progress = (value?: unknown): void => this.#execution.heartbeat(value)

  get log(): LeveledLogger {
    const { type: workflow, id: runId, task, attempt } = this.#execution.job
    return toLeveledLogger({
      log: (level, message, fields) => this.#logger.log(level, message, { ...fields, workflow, runId, task, attempt }),
    })
  }

  get signal(): AbortSignal {
    return this.#execution.signal
  }
}
