import type { Call, Step } from '../../entity/machine.js'
import { keys, type RowKey } from '../../entity/rows.js'
import { decode, decodeArguments, encode } from '../../entity/values.js'
import type { RunTurn } from '../../workflow/commands.js'
import { argumentsOf, isNews, isWanted, markUnserved, type Report, reassign, takeReport } from '../../workflow/jobs.js'
import type { Run, State } from '../../workflow/run.js'
import { DONE, type Job, type HostRequest, type Respond, type RunRequest, unavailable } from '../messages.js'
import type { ShardDriver } from '../owner/driver.js'
import type { Shard } from '../owner/shard.js'
import type { Activation } from '../owner/activation.js'
import type { Dispatcher } from './dispatcher.js'
import { FairQueue } from './fair-queue.js'
import { Results } from './results.js'
import { startRetention } from './retention.js'
import { type Issuer, isWaiting, type Ticket, type WorkerLink } from './ticket.js'

/**
 * A host dispatches only if it confirmed its ownership of the shard this recently. After a process pause, a new owner
 * may have completed or terminated everything in its queue.
 */
const PROOF_MS = 500
/**
 * The same limit for prepared jobs. Sweeps reconfirm ownership within this time, so a prepared job does not repeatedly
 * lose its worker slot while it waits for another confirmation.
 */
const PREPARED_PROOF_MS = 5_000
const LOADS_AT_ONCE = 8
const INHERITED = 'the run moved to a new owner while the task was queued or lost'
const NONE: readonly never[] = []

/**
 * Connects the runs of one owned shard to the host's `Dispatcher`. It keeps a `QueuedTask` for every task whose status
 * is 'running', and commits the reports of workers.
 *
 * A task is enqueued only after the commit that made it ready is durable. A new owner finds the runs with such tasks
 * through the shard's index. Before dispatching any of them, it asks all workers which jobs they still have, so a
 * failover does not start those jobs again.
 */
export class RunsDriver implements ShardDriver, Issuer {
  readonly #group: Shard
  readonly #dispatcher: Dispatcher
  readonly #results: Results
  /** The outstanding tasks, by run id. */
  readonly #tickets = new Map<string, readonly Ticket[]>()
  #surveyed: Promise<unknown> = Promise.resolve()
  /** The latest monotonic time at which this host is known to have owned the shard. */
  #provenMs = Number.NEGATIVE_INFINITY
  #stopRetention = () => {}

  constructor(group: Shard, dispatcher: Dispatcher) {
    this.#group = group
    this.#dispatcher = dispatcher
    this.#results = new Results(group)
  }

  start(): void {
    const hasRuns = this.#group.fence.summary.lastCommitAt > 0
    const workers = this.#dispatcher.findWorkers()
    this.#dispatcher.issuers.add(this)
    this.#stopRetention = startRetention(this.#group)
    if (!hasRuns) return
    this.#surveyed = Promise.all(workers.map((worker) => this.survey(worker)))
    this.#loadBusyRuns().catch(this.#group.end)
  }

  /** Forgets the shard's tasks. Jobs already at workers keep running, and report to the next owner. */
  stop(): void {
    this.#stopRetention()
    this.#dispatcher.issuers.delete(this)
    for (const tickets of this.#tickets.values()) for (const ticket of tickets) this.#dispatcher.close(ticket)
    this.#tickets.clear()
  }

  onChange(resident: Activation, step: Step | 'loaded'): void {
    const { id } = resident.key
    const run = runOf(resident)
    const before = this.#tickets.get(id) ?? NONE
    const kept = before.filter((ticket) => isWanted(run, ticket.jobId) || this.#close(ticket))
    const issued = run === undefined ? NONE : this.#issue(id, run, kept, step === 'loaded' ? INHERITED : null)
    if (kept.length + issued.length === 0) this.#tickets.delete(id)
    else this.#tickets.set(id, [...kept, ...issued])
    this.#results.onChange(resident)
    if (issued.length === 0) return
    const queue = () => {
      for (const ticket of issued) this.#dispatcher.queueOf(ticket).push(ticket)
    }
    if (step === 'loaded') void this.#surveyed.then(queue)
    else this.#afterProof(queue)
  }

  serve(resident: Activation, request: RunRequest, respond: Respond): void {
    if (request.op === 'result') return this.#results.serve(resident, respond)
    const report = decode<Report>(request.args)
    const ticket = this.#tickets.get(request.id)?.find(({ jobId }) => jobId.node === report.jobId.node)
    const isOwed = ticket !== undefined && isWanted(runOf(resident), report.jobId) && report.ending.type !== 'late'
    const others = isOwed ? ticket.holders.filter(({ name }) => name !== report.host) : NONE
    // A failure from a worker that was presumed lost must not fail the copy of the job that replaced it.
    const isOvertaken = report.ending.type === 'failed' && others.length > 0 && others.length === ticket!.holders.length
    if (!isOvertaken && isNews(runOf(resident), report)) {
      if (isOwed) ticket.holders = others
      if (!resident.step((t: RunTurn) => takeReport(t, report))) return respond(unavailable('the run cannot commit the report now'))
    }
    this.#afterProof(() => respond(DONE))
  }

  isOverloadedBy(request: HostRequest): boolean {
    const call = request.op === 'calls' ? request.calls[0] : undefined
    return call?.name === 'start' && this.#dispatcher.isFull(() => fairnessKeyOf(call))
  }

  sweep(nowMs: number): void {
    if (this.#results.sweep(nowMs) || this.#tickets.size > 0) this.#afterProof(() => {})
  }

  maybeJob(ticket: Ticket): Job | null {
    const resident = this.#group.activations.get(ticket.id)
    const isProven = this.#isProven(PROOF_MS)
    return isProven && ticket.doubt === null && resident?.machine ? this.#jobOf(guardedRunOf(resident), ticket) : null
  }

  prepare(ticket: Ticket, done: (jobOf: () => Job | null) => void): void {
    this.#withRun(ticket, (resident) => {
      const run = guardedRunOf(resident)
      if (isWaiting(ticket)) this.#recordDoubt(resident, ticket)
      this.#afterProof(() => done(() => (this.#isProven(PREPARED_PROOF_MS) ? this.#jobOf(run, ticket) : null)))
    })
  }

  markUnserved(ticket: Ticket): void {
    if (ticket.hasNoWorker) return
    this.#withRun(ticket, (resident) => {
      if (!isWaiting(ticket) || ticket.hasNoWorker) return
      ticket.hasNoWorker = resident.step((t: RunTurn) => markUnserved(t, ticket.jobId.node))
      ticket.doubt = 'a worker for the task is available again'
    })
  }

  survey(worker: WorkerLink): Promise<void> {
    const [, type, shard] = this.#group.key
    return new Promise((resolve) => {
      worker.order({ op: 'list', type, shard }, (reply) => {
        for (const job of reply.type === 'jobs' && this.#group.phase === 'owned' ? reply.jobs : NONE) {
          if (this.#tickets.has(job.id)) this.#adopt(worker, job)
          else this.#group.activation(job.id).whenLoaded(() => this.#adopt(worker, job))
        }
        resolve()
      })
    })
  }

  #adopt(worker: WorkerLink, { id, name }: Pick<Job, 'id' | 'name'>): void {
    const ticket = this.#tickets.get(id)?.find((each) => this.#nameOf(each) === name)
    // Abort an unknown job only after confirming ownership, because a newer owner may have dispatched it.
    if (ticket === undefined) return this.#afterProof(() => worker.order({ op: 'abort', name }, () => {}))
    if (ticket.holders.includes(worker)) return
    this.#dispatcher.queueOf(ticket).entrust(worker, ticket, { op: 'follow', name })
    if (ticket.hasNoWorker) this.#withRun(ticket, (resident) => this.#recordDoubt(resident, ticket))
  }

  #recordDoubt(resident: Activation, ticket: Ticket): void {
    const { doubt, jobId } = ticket
    if (doubt !== null) resident.step((t: RunTurn) => reassign(t, jobId.node, doubt))
    ticket.doubt = null
    ticket.hasNoWorker = false
  }

  #issue(id: string, { nodes, fairnessKey, startedAt }: Run, kept: readonly Ticket[], doubt: string | null): Ticket[] {
    const known = kept.length === 0 ? null : new Set(kept.map(({ jobId }) => jobId.node))
    const issued: Ticket[] = []
    for (let node = 0; node < nodes.length; node++) {
      const { status, spec, jobNumber, execution, hasNoWorker } = nodes[node]!
      if (status !== 'running' || known?.has(node)) continue
      const jobId = { startedAt, node, jobNumber, execution }
      issued.push({
        issuer: this,
        id,
        key: fairnessKey,
        task: spec.of,
        jobId,
        isOpen: true,
        isQueued: true,
        hasNoWorker,
        doubt,
        holders: NONE,
      })
      this.#dispatcher.onOpened(issued.at(-1)!)
    }
    return issued
  }

  #close(ticket: Ticket): false {
    this.#dispatcher.close(ticket)
    for (const worker of ticket.holders) {
      this.#group.commits.afterCommit(() => worker.order({ op: 'abort', name: this.#nameOf(ticket) }, () => {}))
    }
    return false
  }

  /**
   * Loads the task's run, and calls `action` if the task is still open. If the run is suspended, its tasks are dropped;
   * they are recreated when it loads again.
   */
  #withRun(ticket: Ticket, action: (resident: Activation) => void): void {
    if (!ticket.isOpen || this.#group.phase !== 'owned') return
    const resident = this.#group.activation(ticket.id)
    resident.whenLoaded(() => {
      if (resident.machine !== null) return void (ticket.isOpen && action(resident))
      for (const each of this.#tickets.get(ticket.id) ?? NONE) this.#close(each)
      this.#tickets.delete(ticket.id)
    })
  }

  /**
   * Builds the job for a worker. An open task's inputs never change, so they are durable if the commit that made it
   * ready is.
   */
  #jobOf(run: Run, ticket: Ticket): Job {
    const { id, task, jobId } = ticket
    const [, type, shard] = this.#group.key
    const node = run.nodes[jobId.node]!
    const args = encode(argumentsOf(run, node))
    return { type, id, name: this.#nameOf(ticket), shard, task, jobId, attempt: node.count + 1, args }
  }

  #nameOf({ id, jobId }: Ticket): string {
    return `${this.#group.key[1]}/${id}/${jobId.startedAt}.${jobId.node}.${jobId.jobNumber}`
  }

  #isProven(withinMs: number): boolean {
    return this.#group.phase === 'owned' && this.#nowMs() - this.#provenMs < withinMs
  }

  #afterProof(action: () => void): void {
    const askedMs = this.#nowMs()
    this.#group.afterConfirmedCommit(() => {
      this.#provenMs = Math.max(this.#provenMs, askedMs)
      action()
    })
  }

  #nowMs(): number {
    return this.#group.host.ports.clock.monotonicMs()
  }

  /**
   * Loads all runs that have outstanding tasks, round-robin by fairness key. The index entries buffered in the shard
   * record are read first, because they may be flushed to rows during the scan.
   */
  async #loadBusyRuns(): Promise<void> {
    const group = this.#group
    const { bufferedEntries = [] } = group.fence.summary.stored
    const ids = new FairQueue<string>()
    for (const mark of bufferedEntries) if (mark[0] === 'busy') ids.push(mark[1], mark[2])
    await group.fetch(async () => {
      for await (const { key } of group.host.ports.db.scan({ prefix: keys.index(group.key, 'busy'), keysOnly: true })) {
        ids.push(...((key as RowKey).slice(2) as [string, string]))
      }
    })
    const loadNext = async () => {
      while (ids.size > 0) await group.load(ids.shift()!)
    }
    await Promise.all(Array.from({ length: LOADS_AT_ONCE }, loadNext))
  }
}

/** Extracts the fairness key from a `start` call. Malformed arguments are left for the command to reject. */
function fairnessKeyOf({ args }: Call): string {
  try {
    return String(decodeArguments(args)[1] ?? '')
  } catch {
    return ''
  }
}

function guardedRunOf(resident: Activation): Run {
  return resident.runUserCode(() => runOf(resident)!)
}

function runOf({ machine }: Activation): Run | undefined {
  return (machine!.state as State).run
}
