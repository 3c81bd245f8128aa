/**
 * The part of a host that drives the workflow runs of one shard that it owns.
 *
 * - A host can lose a shard without noticing. To *confirm* ownership is to have the store check that it has not.
 * - To *prepare* a task is to load its run and confirm ownership. Both take time, and `maybeJob` is synchronous.
 * - To *reconcile* is to ask a worker which jobs it already has, and to *adopt* those that are still needed.
 *
 * "Step" has two meanings. A *workflow step* is a unit of work in a run, and the code calls it a `node`. An *entity
 *   step* (`Step`, `activation.step`) is one state transition of the run, which becomes one commit. An *inline step* is
 *   a workflow step whose body runs inside the function's own job, as with `ctx.step`.
 */
import { INTERNAL_CALLER } from '../../../model/entity/definition.js'
import type { Call, EntityMachine, Step } from '../../../model/entity/machine.js'
import type { Outcome } from '../../../model/entity/outcome.js'
import { type BlockedJob, keys, type PendingMessage, parseBusyKey } from '../../../model/entity/rows.js'
import { decode, decodeArguments, encode } from '../../../model/entity/values.js'
import { runOptionsOf } from '../../../model/workflow/api/start-options.js'
import { replacesRun } from '../../../model/workflow/commands/id-reuse.js'
import { unexpectedRunOutcome } from '../../../model/workflow/commands/owner.js'
import { runCommands } from '../../../model/workflow/commands/protocol.js'
import { workflowOf } from '../../../model/workflow/definitions/definition.js'
import { unreportedStarts } from '../../../model/workflow/effects/permits.js'
import type { FunctionReport } from '../../../model/workflow/jobs/function-protocol.js'
import {
  classifyReport,
  isPoll,
  isStrayInlineReport,
  recordFunctionReport,
  recordResults,
} from '../../../model/workflow/jobs/function-reports.js'
import { functionStartOf, replyTo } from '../../../model/workflow/jobs/function-work.js'
import {
  abortJob,
  argumentsOf,
  isCurrentJob,
  isNotice,
  isSuspect,
  type JobReport,
  markNoWorker,
  mayJoinSuspects,
  reassign,
  recordReport,
  reportToRecord,
} from '../../../model/workflow/jobs/jobs.js'
import type { RunContext } from '../../../model/workflow/reducers/context.js'
import { type CauseSeed, stepKeysOf } from '../../../model/workflow/state/causes.js'
import { FUNCTION_NODE } from '../../../model/workflow/state/node.js'
import { indexOf } from '../../../model/workflow/state/node-index.js'
import type { EarlierParses } from '../../../model/workflow/state/parsing.js'
import {
  asFunctionRun,
  type FunctionRun,
  functionNodeOf,
  isFunctionNode,
  isFunctionRun,
  isStopping,
  type RunEntityState,
  type RunState,
  workerNodeAt,
} from '../../../model/workflow/state/run.js'
import { isActionNode, isRunningTask, runsOnWorker } from '../../../model/workflow/state/status.js'
import { earlyCallFailure } from '../../base/early-calls.js'
import {
  type DeleteRunRequest,
  DONE,
  type Failure,
  type HostRequest,
  type Job,
  type Obstacle,
  type Respond,
  type RunRequest,
  unavailable,
} from '../../base/messages.js'
import { endingRunFailure } from '../../base/replacing-calls.js'
import type { Activation } from '../../owner/activation.js'
import type { HeldCalls, ShardDriver } from '../../owner/driver.js'
import { erasedIdsFor } from '../../owner/erasure/erased-ids.js'
import type { Shard } from '../../owner/shard.js'
import { encodeJobArguments } from '../../storage/values/run-values.js'
import { DeadlockDetector } from '../limits/deadlock-detector.js'
import { ShardValues } from '../values/shard-values.js'
import { storedJobName } from './blocked-jobs.js'
import type { Dispatcher } from './dispatcher.js'
import { deleteRun, RUN_IN_USE } from './erase-run.js'
import { FairQueue } from './fair-queue.js'
import { JournalCleaner } from './journal-cleaner.js'
import { RunOutputs } from './outputs.js'
import { isDeliveredWhilePaused } from './paused-delivery.js'
import { isWaiting, newQueuedTask, type QueuedTask, type TaskSource, type WorkerLink } from './queued-task.js'
import { RemoteSchemas } from './remote-schemas.js'
import { ReplayChecker } from './replay-checker.js'
import { startRetention } from './retention.js'
import { logIfNewlyStuck } from './stuck-log.js'
import { TransactionResolver } from './transaction-resolver.js'
import { RunWaiters } from './waiters.js'

/**
 * A host dispatches only if it confirmed its ownership of the shard this recently. Otherwise its process may have been
 * paused, and a new owner may have completed or terminated everything in its queue.
 */
const CONFIRMATION_AGE_MS_MAX = 500
/**
 * The age limit for a task that has been prepared, and then waits for a worker's slot. `sweep` confirms ownership more
 * often than this. With the shorter limit, the confirmation could expire during each wait for a slot. The task would
 * then be prepared again and again, and might never be dispatched.
 */
const PREPARED_CONFIRMATION_AGE_MS_MAX = 5_000
const LOAD_CONCURRENCY = 8
const NEW_OWNER_REASON = 'the run moved to a new owner while the task was queued or lost'
const NONE: readonly never[] = []

/**
 * Connects the runs of one owned shard to the host's `Dispatcher`. It keeps a `QueuedTask` for every task whose status
 * is 'running', and commits the reports of workers.
 *
 * A task is enqueued only after the commit that made it ready is durable. A new owner finds the runs with such tasks
 * through the shard's index. Before dispatching any of them, it asks all workers which jobs they still have, so a
 * failover does not start those jobs again.
 */
export class RunsDriver implements ShardDriver<Activation>, TaskSource {
  /** Runs limit the size of their own outboxes, so the owner's backpressure leaves them alone. */
  readonly pacesMessages = true
  readonly #shard: Shard
  readonly #dispatcher: Dispatcher
  readonly #waiters: RunWaiters
  readonly #outputs: RunOutputs
  readonly #journals: JournalCleaner
  readonly #values: ShardValues
  readonly #transactions: TransactionResolver
  readonly #deadlocks: DeadlockDetector
  readonly #replays: ReplayChecker
  readonly #schemas: RemoteSchemas
  /** The outstanding tasks, by run id and by the number of their workflow step. */
  readonly #tasksByRun = new Map<string, Map<number, QueuedTask>>()
  #reconciled: Promise<unknown> = Promise.resolve()
  /** The latest monotonic time at which this host is known to have owned the shard. */
  #confirmedAtMs = Number.NEGATIVE_INFINITY
  #stopRetention = () => {}

  constructor(shard: Shard, dispatcher: Dispatcher) {
    this.#shard = shard
    this.#dispatcher = dispatcher
    this.#waiters = new RunWaiters(shard)
    this.#outputs = new RunOutputs(shard)
    this.#journals = new JournalCleaner(shard)
    this.#values = new ShardValues(shard, dispatcher.values)
    this.#transactions = new TransactionResolver(shard, dispatcher.values.storage)
    this.#deadlocks = new DeadlockDetector(shard)
    this.#schemas = new RemoteSchemas(shard, dispatcher)
    this.#replays = new ReplayChecker(shard, {
      findWorkers: () => dispatcher.findWorkers(),
      jobOf: (id, run) =>
        this.#jobOf(run, newQueuedTask({ source: this, id, reassignReason: null }, run, functionNodeOf(run))),
    })
  }

  start(): void {
    const hasRuns = this.#shard.fence.summary.lastCommitAt > 0
    const workers = this.#dispatcher.findWorkers()
    this.#dispatcher.sources.add(this)
    this.#stopRetention = startRetention(this.#shard, {
      isInUse: (id) => this.#journals.isPending(id),
      onErased: () => this.#dispatcher.valueSweeper.onRunsErased(),
    })
    this.#replays.maybeStart()
    if (!hasRuns) return
    this.#reconciled = Promise.all(workers.map((worker) => this.reconcile(worker)))
    this.#loadBusyRuns().catch(this.#shard.end)
  }

  /** Forgets the shard's tasks. Jobs already at workers keep running, and report to the next owner. */
  stop(): void {
    this.#stopRetention()
    this.#deadlocks.stop()
    this.#replays.stop()
    this.#dispatcher.sources.delete(this)
    for (const queuedTasks of this.#tasksByRun.values())
      for (const queued of queuedTasks.values()) this.#dispatcher.close(queued)
    this.#tasksByRun.clear()
  }

  /** Brings the run's tasks in line with its new state: closes the obsolete ones, and enqueues those that became ready. */
  onChange(activation: Activation, step: Step | 'loaded'): void {
    const { id } = activation.key
    const run = runOf(activation)
    const created = this.#syncTasks(id, run, step === 'loaded')
    if (run !== undefined && step !== 'loaded' && replacesRun(step.commit)) this.#onReplaced(activation, run)
    this.#outputs.onChange(activation)
    this.#waiters.onChange(activation)
    logIfNewlyStuck(activation, run, { isLoaded: step === 'loaded' })
    if (run !== undefined) this.#values.onChange(activation, run)
    if (run?.permits !== undefined) this.#deadlocks.onChange(activation, run)
    if (run?.function !== undefined) this.#transactions.onChange(activation, run)
    if (isFunctionRun(run) && step !== 'loaded') this.#onFunctionChange(activation, run, step)
    // The new tasks are sorted by number, and a workflow function has the lowest. So only `first` can be the function.
    const [first] = created
    if (run === undefined || first === undefined) return
    if (step === 'loaded') {
      // An earlier owner may have dispatched these tasks, so hold them back until the workers have listed their jobs.
      for (const queued of created) queued.holds++
      void this.#reconciled.then(() => {
        for (const queued of created) {
          queued.holds--
          this.#dispatcher.recover(queued)
        }
      })
    } else {
      // A task is enqueued once this commit is durable. A function can start earlier, because it has no effects until
      // its first report is committed. If it runs on this host, that report even joins the same write to the store.
      //
      // But if the function then kills this host, nothing has been stored, and it would kill each next owner too. So an
      // *inherited* run waits for the commit, and its attempts are counted. A run is inherited if it was started before
      // this host's claim, or has had a call that an earlier owner may have run too.
      const isFunction = isFunctionNode(run, { number: first.jobId.node })
      const isInherited = activation.hasCallFromBeforeClaim || this.#shard.isBeforeClaim(run.startedAt)
      const startsEarly = isFunction && !isInherited
      if (startsEarly) this.#dispatcher.queueOf(first).push(first)
      const tasks = startsEarly ? created.slice(1) : created
      if (tasks.length === 0) return
      this.#afterConfirmation(() => {
        for (const queued of tasks) this.#dispatcher.queueOf(queued).push(queued)
      })
    }
  }

  beforeCommit(activation: Activation, step: Step): void {
    this.#outputs.beforeCommit(activation, step)
  }

  /**
   * Handles a caller's wait for a result or for output, or a worker's report.
   *
   * A job's report usually has its outcome, and ends it. But a notice, such as progress, does not end the job. A late
   * outcome comes from a job that has already been aborted. A report is *superseded* if the job has moved to other
   * workers, which happens when the reporting worker was presumed lost.
   */
  serve(activation: Activation, request: RunRequest, respond: Respond): void {
    if (request.op === 'result')
      return this.#waiters.serve(activation, request, this.#values.withChunk(activation, request.offset, respond))
    if (request.op === 'answer' || request.op === 'published') return this.#waiters.serve(activation, request, respond)
    if (request.op === 'output') return this.#outputs.read(activation, request, respond)
    const report = decode<JobReport | FunctionReport>(request.args)
    // Only the report of a workflow function has turns.
    if ('turns' in report) return this.#serveFunction(activation, report, respond)
    if (this.#values.maybeStoreResult(activation, report, respond)) return
    const queued = this.#tasksByRun.get(request.id)?.get(report.jobId.node)
    if (report.chunks !== undefined) return this.#outputs.write(activation, report, queued, respond)
    // `others` are the workers that have the job, apart from the reporter. If they are all of its workers, the report
    // is superseded. So is a *stray* report: one about an inline step, from a host that no longer runs the function.
    const isCurrent =
      queued !== undefined && isCurrentJob(runOf(activation), report.jobId) && report.outcome.type !== 'late'
    const others = isCurrent ? queued.workers.filter(({ name }) => name !== report.host) : NONE
    const isSuperseded =
      (others.length > 0 && others.length === queued?.workers.length) || isStrayInlineReport(runOf(activation), report)
    const recorded = reportToRecord(runOf(activation), report, isSuperseded)
    if (recorded !== null) {
      // The job has ended at this worker, so take the worker off the list, or it would be sent an abort. The run may
      // still keep the task open, if it has not stored all the output that the job wrote. The task is then queued again
      // when the worker drops the job.
      if (isCurrent && !isNotice(recorded.outcome) && recorded.outcome.type !== 'late') queued.workers = others
      if (!activation.step((ctx: RunContext) => recordReport(ctx, recorded)))
        return respond(unavailable('the run cannot commit the report now'))
    }
    this.#afterConfirmation(() => respond(DONE))
  }

  async deleteRun(request: DeleteRunRequest): Promise<Obstacle | null> {
    return this.#journals.isPending(request.id) ? RUN_IN_USE : deleteRun(this.#shard, request)
  }

  isStart(request: HostRequest): boolean {
    return request.op === 'calls' && request.calls[0]?.name === 'start'
  }

  isOverloadedBy(request: HostRequest): boolean {
    const call = request.op === 'calls' ? request.calls[0] : undefined
    return (call?.name === 'start' || call?.name === 'startChild') && this.#dispatcher.isFull(() => fairnessKeyOf(call))
  }

  /** Returns a retryable failure while the call's run has not started, is ending, or lacks a host for its schemas. */
  deferralOf(machine: EntityMachine, call: Call): Failure | null {
    const nowMs = this.#shard.nowMs()
    return (
      earlyCallFailure(machine, call, nowMs) ??
      endingRunFailure(machine, call, nowMs) ??
      this.#schemas.maybeDefer(machine, call)
    )
  }

  /**
   * Returns true if the calls must wait, and then calls `resume` later. They wait while a large input is loaded, while
   * values are moved out of the run to make room, or while a worker parses a signal.
   */
  maybeHold(activation: Activation, calls: HeldCalls, resume: () => void): boolean {
    return (
      this.#schemas.maybeHold(runOf(activation), calls, resume) || this.#values.maybeHold(activation, calls, resume)
    )
  }

  /**
   * Refuses a call that was authorized for an earlier run with this id, so that it stays out of the current run's log.
   */
  refusalOf(machine: EntityMachine, { expectedRun }: Call): Outcome | null {
    if (expectedRun === undefined) return null
    return unexpectedRunOutcome({ id: machine.key.id, expectedRun }, (machine.state as RunEntityState).run)
  }

  /** Returns the seed for idempotency keys, in case this call starts a run, and what is known of its message. */
  dataForCall(activation: Activation, call: Call): CauseSeed & EarlierParses {
    return {
      salt: workflowOf(this.#shard.definition).salt,
      erasedRuns: erasedIdsFor(activation),
      checked: call.checked,
      parsedByWorker: this.#schemas.outcomeFor(runOf(activation), call),
    }
  }

  /**
   * Returns the arguments that a retry of a call must repeat exactly. For a start, those are the input and the signal.
   * The HTTP server adds the other options, such as labels, and may choose different ones for a retry.
   */
  essentialArguments({ name, caller }: Call, values: readonly unknown[]): readonly unknown[] {
    if (name !== 'start' || caller !== INTERNAL_CALLER) return values
    const { input, options } = runCommands.start.parse(values)
    return [input, typeof options === 'string' ? undefined : options?.signal]
  }

  deliversWhilePaused(machine: EntityMachine, messages: readonly PendingMessage[]): boolean {
    return isDeliveredWhilePaused(machine, messages, this.#shard.host.router.directory.entityTypes)
  }

  /**
   * Whether the run can be evicted early. That is so if it has no task to execute, because it has then finished, or may
   * wait for months. Only a run with such a task has a `busyKey`, which is its key in the shard's index of busy runs.
   */
  isDormant({ listing }: EntityMachine): boolean {
    return listing?.busyKey === null
  }

  logFieldsOf(runId: string): Record<string, string> {
    return { workflow: this.#shard.definition.type, runId }
  }

  /** Makes a run stuck if the message of one of its workflow steps has found no host for too long. */
  onUndelivered(activation: Activation, message: PendingMessage, { code, message: reason }: Failure): void {
    const { limits } = this.#shard.host.ports
    if (code === 'OVERLOADED' || !limits.exceeds('noWorkerMs', this.#shard.nowMs() - message.issuedAt)) return
    const run = guardedRunOf(activation)
    const node = run.nodes[message.node ?? -1]
    if (isActionNode(node) && node.status === 'running' && !node.hasNoWorker)
      activation.step((ctx: RunContext) => markNoWorker(ctx, node.number, { reason: reason.toWellFormed() }))
    // The receiver's type has never been hosted. Its messages would keep a terminated run from ever being deleted.
    else if (run.status === 'terminated' && code === 'NOT_FOUND')
      activation.outbox?.settle(message, { failed: code, message: reason })
  }

  /** Reconfirms ownership while callers or tasks are waiting, so that an idle owner notices a takeover. */
  sweep(nowMs: number): void {
    this.#replays.maybeStart()
    const hasReaders = this.#outputs.sweep(nowMs)
    if (this.#waiters.sweep(nowMs) || hasReaders || this.#tasksByRun.size > 0) this.#afterConfirmation(() => {})
  }

  maybeJob(queued: QueuedTask): Job | null {
    const activation = this.#shard.activations.get(queued.id)
    if (queued.reassignReason !== null || !activation?.machine) return null
    const run = guardedRunOf(activation)
    // A function needs no confirmation, because it has no effects until an owner has committed its report.
    const needsConfirmation = !isFunctionNode(run, { number: queued.jobId.node })
    return needsConfirmation && !this.#isOwnershipConfirmed(CONFIRMATION_AGE_MS_MAX) ? null : this.#jobOf(run, queued)
  }

  prepare(queued: QueuedTask, done: (jobOf: () => Job | null) => void): void {
    this.#withRun(queued, (activation) => {
      const before = guardedRunOf(activation)
      if (isWaiting(queued)) this.#recordReassignment(activation, queued)
      // If that entity step has failed, the run may have been unloaded. The earlier state will do then, because the
      // inputs of an open task never change.
      const run = activation.machine === null ? before : guardedRunOf(activation)
      this.#afterConfirmation(() =>
        done(() => (this.#isOwnershipConfirmed(PREPARED_CONFIRMATION_AGE_MS_MAX) ? this.#jobOf(run, queued) : null)),
      )
    })
  }

  markNoWorker(queued: QueuedTask): void {
    if (queued.hasNoWorker) return
    this.#withRun(queued, (activation) => {
      if (!isWaiting(queued) || queued.hasNoWorker) return
      queued.hasNoWorker = activation.step((ctx: RunContext) => markNoWorker(ctx, queued.jobId.node, queued))
      // This is for later: the run records the reason when a worker appears and the task is dispatched.
      queued.reassignReason = 'a worker for the task is available again'
    })
  }

  endCancelled(queued: QueuedTask): void {
    this.#withRun(queued, (activation) => {
      if (isWaiting(queued))
        activation.step((ctx: RunContext) => abortJob(ctx, queued.jobId.node, queued.mayHaveStarted))
    })
  }

  failIfBlocked(queued: QueuedTask, blocked: readonly BlockedJob[]): boolean {
    const storedName = storedJobName(this.#nameOf(queued))
    const job = blocked.find(({ name }) => name === storedName)
    if (job === undefined) return false
    const { host, durationMs, error, maxAttempts } = job
    const report: JobReport = {
      jobId: queued.jobId,
      host,
      durationMs,
      outcome: { type: 'failed', error, maxAttempts, killedHost: true },
    }
    this.#withRun(queued, (activation) => {
      if (!activation.step((ctx: RunContext) => recordReport(ctx, report)))
        this.#dispatcher.queueOf(queued).push(queued)
    })
    return true
  }

  reconcile(worker: WorkerLink): Promise<void> {
    const { type, number: shard } = this.#shard.key
    return new Promise((resolve) => {
      worker.send({ op: 'list', type, shard }, (reply) => {
        for (const job of reply.type === 'jobs' && this.#shard.phase === 'owned' ? reply.jobs : NONE) {
          if (this.#tasksByRun.has(job.id)) this.#adopt(worker, job)
          else this.#shard.activation(job.id).whenLoaded(() => this.#adopt(worker, job))
        }
        resolve()
      })
    })
  }

  /**
   * Commits the report of a function's job, and replies with the job's next work. If another job has replaced the
   * reporting one, its results are recorded as superseded (the `true` below), so that only its successes count.
   */
  #serveFunction(activation: Activation, report: FunctionReport, respond: Respond): void {
    const run = runOf(activation)
    const queued = this.#functionTaskOf(activation.key.id)
    const workers = queued?.workers ?? NONE
    const others = workers.filter(({ name }) => name !== report.host)
    // A report is 'fenced' if its job may not append to the journal. Then only the results of its inline steps count.
    // If `others` is shorter than `workers`, this host knows that the reporter has the job. Only then is the claim
    // passed.
    const kind = classifyReport(run, report, others.length < workers.length ? this.#shard.fence.claimId : null)
    let refusal: string | undefined
    let isRecorded = true
    if (kind === 'new' && !isPoll(asFunctionRun(run), report)) {
      // Hide the reporter during the entity step, so that `onChange` neither wakes nor aborts it. The reply will tell
      // it whether to go on.
      if (queued !== undefined) queued.workers = others
      isRecorded = activation.step((ctx: RunContext) => {
        refusal = recordFunctionReport(ctx, report)
      })
      if (queued !== undefined) queued.workers = workers
    } else if (kind === 'fenced' && run !== undefined && report.results.length > 0)
      isRecorded = activation.step((ctx: RunContext) => void recordResults(ctx, report.results, true))
    if (!isRecorded) return respond(unavailable('the run cannot commit the report now'))
    const outcomes = kind === 'fenced' ? [] : [encode(replyTo(asFunctionRun(run), report, refusal))]
    this.#afterConfirmation(() => respond({ type: 'outcomes', outcomes }))
  }

  /** Wakes the function's job if the run has new work for it. After `continueAsNew`, has old journals cleaned up. */
  #onFunctionChange(activation: Activation, run: FunctionRun, { commit }: Step): void {
    const { wakeups, round } = run.function
    const queued = this.#functionTaskOf(activation.key.id)
    if (queued !== undefined && queued.wakeups !== wakeups) {
      queued.wakeups = wakeups
      for (const worker of queued.workers) worker.send({ op: 'wake', name: this.#nameOf(queued) }, () => {})
    }
    if (!commit.events?.some(([name]) => name === 'continued')) return
    const journal = { run: activation.key, startedAt: run.startedAt, round }
    this.#journals.onNewRound({ ...journal, hasOutput: run.hasOutput !== undefined })
  }

  /** A new run has taken over the id, so the journals and large values of its predecessor can go. */
  #onReplaced({ key }: Activation, { startedAt, hasOutput }: RunState): void {
    this.#journals.onNewRound({ run: key, startedAt, round: 0, hasOutput: hasOutput !== undefined })
    this.#shard.commits.afterCommit(() => this.#dispatcher.valueSweeper.onRunsErased())
  }

  #functionTaskOf(id: string): QueuedTask | undefined {
    return this.#tasksByRun.get(id)?.get(FUNCTION_NODE)
  }

  /** Asks the workers to stop a task, once the decision to stop it is durable. */
  #sendCancel(queued: QueuedTask): void {
    this.#afterConfirmation(() => {
      for (const worker of queued.workers) worker.send({ op: 'cancel', name: this.#nameOf(queued) }, () => {})
      this.endCancelled(queued)
    })
  }

  #adopt(worker: WorkerLink, { id, name }: Pick<Job, 'id' | 'name'>): void {
    const queued = [...(this.#tasksByRun.get(id)?.values() ?? NONE)].find((each) => this.#nameOf(each) === name)
    // Abort an unknown job only after confirming ownership, because a newer owner may have dispatched it.
    if (queued === undefined) return this.#afterConfirmation(() => worker.send({ op: 'abort', name }, () => {}))
    if (queued.workers.includes(worker)) return
    queued.wasLost = false
    this.#dispatcher.queueOf(queued).assign(worker, queued, { op: 'follow', name })
    if (queued.isCancelled) this.#sendCancel(queued)
    if (queued.hasNoWorker) this.#withRun(queued, (activation) => this.#recordReassignment(activation, queued))
  }

  /** Records in the run's history why a task is dispatched again, if it is. */
  #recordReassignment(activation: Activation, queued: QueuedTask): void {
    const { reassignReason, wasLost, jobId } = queued
    if (reassignReason !== null)
      activation.step((ctx: RunContext) => reassign(ctx, jobId.node, reassignReason, wasLost))
    queued.reassignReason = null
    queued.wasLost = false
    queued.hasNoWorker = false
  }

  /** Closes, creates and cancels the tasks of the workflow steps that have changed. Returns the new ones, by number. */
  #syncTasks(id: string, run: RunState | undefined, isLoaded: boolean): QueuedTask[] {
    const tasks = this.#tasksByRun.get(id) ?? new Map<number, QueuedTask>()
    // If the run's index does not know which workflow steps have changed, look at all of them.
    const changed =
      (run && indexOf(run).takeChanges()) ?? new Set([...tasks.keys(), ...Object.keys(run?.nodes ?? {}).map(Number)])
    const created: QueuedTask[] = []
    for (const number of [...changed].sort((a, b) => a - b)) {
      let queued = tasks.get(number)
      if (queued !== undefined && !isCurrentJob(run, queued.jobId)) {
        this.#close(queued)
        tasks.delete(number)
      }
      const node = run?.nodes[number]
      if (run === undefined || !runsOnWorker(node) || !isRunningTask(node)) continue
      if (!queued?.isOpen) {
        queued = newQueuedTask({ source: this, id, reassignReason: isLoaded ? NEW_OWNER_REASON : null }, run, node)
        this.#dispatcher.onOpened(queued)
        tasks.set(number, queued)
        created.push(queued)
      }
      if (queued.isCancelled || !isStopping(run, node)) continue
      queued.isCancelled = true
      this.#sendCancel(queued)
    }
    if (tasks.size === 0) this.#tasksByRun.delete(id)
    else this.#tasksByRun.set(id, tasks)
    return created
  }

  /** Drops a task, and aborts its job at the workers once the current commit is durable. */
  #close(queued: QueuedTask): void {
    this.#dispatcher.close(queued)
    for (const worker of queued.workers) {
      this.#shard.commits.afterCommit(() => worker.send({ op: 'abort', name: this.#nameOf(queued) }, () => {}))
    }
  }

  /**
   * Loads the task's run, and calls `action` if the task is still open. If the run is suspended, its tasks are dropped;
   * they are recreated when it loads again.
   */
  #withRun(queued: QueuedTask, action: (activation: Activation) => void): void {
    if (!queued.isOpen || this.#shard.phase !== 'owned') return
    const activation = this.#shard.activation(queued.id)
    activation.whenLoaded(() => {
      if (activation.machine !== null) return void (queued.isOpen && action(activation))
      for (const each of this.#tasksByRun.get(queued.id)?.values() ?? NONE) this.#close(each)
      this.#tasksByRun.delete(queued.id)
    })
  }

  /**
   * Builds the job for a worker. An open task's inputs never change, so they are durable if the commit that made it
   * ready is.
   *
   * A worker runs a suspect alone, or beside other suspects if `mayJoinSuspects` is set.
   */
  #jobOf(run: RunState, queued: QueuedTask): Job {
    const { id, task, jobId } = queued
    const { type, number: shard } = this.#shard.key
    const node = workerNodeAt(run, jobId.node)
    const args =
      isFunctionRun(run) && node.number === FUNCTION_NODE
        ? encode(functionStartOf(run, this.#shard.fence.claimId, this.#shard.definition))
        : encodeJobArguments(argumentsOf(run, node))
    return {
      type,
      id,
      name: this.#nameOf(queued),
      shard,
      task,
      jobId,
      attempt: node.failures + 1,
      ...(node.deferrals > 0 && { deferrals: node.deferrals }),
      isSuspect: isSuspect(node),
      ...(unreportedStarts(run, jobId.node).length > 0 && { reportsStart: true }),
      ...(mayJoinSuspects(node) && { mayJoinSuspects: true }),
      args,
      ...(run.parentScope && { parentScope: [...run.parentScope] }),
      ...(run.function && { round: run.function.round }),
      ...(node.cause && { keys: stepKeysOf(run, node) }),
      ...(run.traceparent && { traceparent: run.traceparent }),
      ...(node.progress && { progress: encode([node.progress.value]) }),
    }
  }

  #nameOf({ id, jobId }: QueuedTask): string {
    return `${this.#shard.key.type}/${id}/${jobId.startedAt}.${jobId.node}.${jobId.jobNumber}`
  }

  #isOwnershipConfirmed(maxAgeMs: number): boolean {
    return this.#shard.phase === 'owned' && this.#nowMs() - this.#confirmedAtMs < maxAgeMs
  }

  /** Calls `action` once earlier commits are durable and the store has confirmed that this host owns the shard. */
  #afterConfirmation(action: () => void): void {
    const requestedAtMs = this.#nowMs()
    this.#shard.afterConfirmedCommit(() => {
      this.#confirmedAtMs = Math.max(this.#confirmedAtMs, requestedAtMs)
      action()
    })
  }

  #nowMs(): number {
    return this.#shard.host.ports.clock.monotonicMs()
  }

  /**
   * Loads all runs that have outstanding tasks, round-robin by fairness key. The index entries buffered in the shard
   * record are read first, because they may be flushed to rows during the scan.
   */
  async #loadBusyRuns(): Promise<void> {
    const shard = this.#shard
    const { bufferedEntries = [] } = shard.fence.summary.stored
    const ids = new FairQueue<string>()
    for (const [index, fairnessKey, id] of bufferedEntries) if (index === 'busy') ids.push(fairnessKey, id)
    await shard.fetch(async () => {
      for await (const { key } of shard.host.ports.db.scan({ prefix: keys.index(shard.key, 'busy'), keysOnly: true })) {
        const { fairnessKey, id } = parseBusyKey(key)
        ids.push(fairnessKey, id)
      }
    })
    const loadNext = async () => {
      while (ids.size > 0) await shard.load(ids.shift()!)
    }
    await Promise.all(Array.from({ length: LOAD_CONCURRENCY }, loadNext))
  }
}

/** Extracts the fairness key from `start` or `startChild`. Malformed arguments are left for the command to reject. */
function fairnessKeyOf({ name, args }: Call): string {
  try {
    const values = decodeArguments(args)
    const { fairnessKey } =
      name === 'startChild'
        ? runCommands.startChild.parse(values)
        : runOptionsOf(runCommands.start.parse(values).options)
    return String(fairnessKey ?? '')
  } catch {
    return ''
  }
}

/**
 * Like `runOf`, for a run that must exist. Reading the state may decode it, and so runs under the entity's guard, which
 * attributes a hang or crash to this entity.
 */
function guardedRunOf(activation: Activation): RunState {
  return activation.guard.run(() => runOf(activation)!)
}

/** Returns the state of a loaded run, or undefined if no run has been started under this id. */
function runOf({ machine }: Activation): RunState | undefined {
  return (machine!.state as RunEntityState).run
}
