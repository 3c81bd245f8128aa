/**
 * The owner's side of a run's output.
 *
 * A worker sends numbered batches of chunks, and repeats each until it is stored. An attempt becomes its step's writer
 * with its first batch, through a commit of the run. The stream also has events that come from the run's commits, such
 * as a reset.
 *
 * Batches join the shard's next write, so the fence covers them. Readers long-poll the owner, and nothing is queued for
 * a slow one. So reading needs a host, and wakes a sleeping app. After a worker is lost, the reset comes only with the
 * replacement's first chunk or result.
 */

import { type Outcome, rejectionOutcome } from '../../../model/entity/calls/outcome.js'
import type { Transition } from '../../../model/entity/machine.js'
import { encode } from '../../../model/entity/values/values.js'
import { unexpectedRunOutcome } from '../../../model/workflow/commands/owner.js'
import { isWriter, openOutput } from '../../../model/workflow/effects/output.js'
import { isStrayInlineReport } from '../../../model/workflow/jobs/function-reports.js'
import { isCurrentJob, type JobReport } from '../../../model/workflow/jobs/jobs.js'
import { type RunContext, runNotFound } from '../../../model/workflow/reducers/context.js'
import { isOutputEvent, outputNameOf, outputOfEvent } from '../../../model/workflow/reducers/output-events.js'
import { type ChunkBatch, STREAM_START } from '../../../model/workflow/rows/output-rows.js'
import { type RunEntityState, type RunState, stepAt, workerStepAt } from '../../../model/workflow/state/run.js'
import { runsOnWorker } from '../../../model/workflow/state/status.js'
import type { StepState, WorkerStep } from '../../../model/workflow/state/step.js'
import { DONE, failure, failureOf, type OutputRequest, type Respond, unavailable } from '../../base/messages.js'
import type { Activation } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'
import { runOf } from '../loaded-run.js'
import { OutputReaders } from './output-readers.js'
import { countChunks } from './output-store.js'
import { OutputTail } from './output-tail.js'
import type { TaskAttempt } from './task-attempt.js'

/** A stream without writers and readers stays in memory for this long. */
const IDLE_MS = 5_000
const REFUSED = failure({ code: 'FAILED_PRECONDITION', message: 'the output of this attempt is no longer needed' })
const NOT_NOW = unavailable('the run cannot store the output now')

/** Whether the owner knows a job to be at the reporting worker, at other workers only, or at none. */
type Holder = 'reporter' | 'other' | 'unknown'

interface Stream {
  readonly startedAt: number
  readonly tail: OutputTail
  readonly readers: OutputReaders
  /**
   * How many chunks the stream has from each writer, by the number of its step. An entry is missing if this
   * host does not know the count, as after a change of owner.
   */
  readonly counts: Map<number, number>
  /** When a sweep first found the stream unused, or null. */
  idleSinceMs: number | null
}

/**
 * Stores and serves the output streams of one shard's runs. Chunks are written in the shard's batches, which fail if
 * this host no longer owns it. But they need no commit of their run, and a stream does not keep its run in memory.
 */
export class RunOutputs {
  readonly #shard: Shard
  readonly #streams = new Map<string, Stream>()

  constructor(shard: Shard) {
    this.#shard = shard
  }

  /** Stores the chunks of a report exactly once, or refuses them if their handler has been replaced. */
  write(activation: Activation, report: JobReport, attempt: TaskAttempt | undefined, respond: Respond): void {
    const verdict = verdictOn(runOf(activation), report, attempt)
    if (verdict === 'refuse') return this.#shard.afterConfirmedCommit(() => respond(REFUSED))
    if (verdict === 'wait') return respond(NOT_NOW)
    const { counts } = this.#streamOf(activation)
    if (verdict === 'open') {
      const { jobId, host, serial } = report
      const writer = { host, serial: serial!, jobNumber: jobId.jobNumber, revision: activation.machine!.revision + 1 }
      if (!activation.transition((ctx: RunContext) => openOutput(ctx, jobId.node, writer))) return respond(NOT_NOW)
      counts.set(report.jobId.node, 0)
    }
    if (counts.has(report.jobId.node)) this.#append(activation, report.jobId.node, report.chunks!, respond)
    else this.#recoverCount(activation, report.jobId.node, respond)
  }

  read(activation: Activation, request: OutputRequest, respond: Respond): void {
    const run = runOf(activation)
    const refusal = unexpectedRunOutcome(request, run)
    // A position in a deleted run means nothing in a later run with the same id.
    if (refusal === null && run !== undefined && (request.startedAt ?? run.startedAt) === run.startedAt)
      return this.#streamOf(activation).readers.serve(run, withinRun(activation, request), respond)
    const outcome: Outcome = refusal ?? rejectionOutcome(runNotFound(request.id))
    this.#shard.afterConfirmedCommit(() => respond({ type: 'outcomes', outcomes: [encode(outcome)] }))
  }

  /** Adds the output events that a commit implies, such as resets, to its rows, so that both are stored atomically. */
  beforeCommit(activation: Activation, { commit: { events }, revision, rows }: Transition): void {
    if (!events?.some(([name]) => isOutputEvent(name))) return
    const { tail } = this.#streamOf(activation, revision - 1)
    tail.startRevision(revision)
    rows.push(...tail.append(events.flatMap(([name, data]) => outputOfEvent(name, data))))
  }

  onChange(activation: Activation): void {
    const stream = this.#streams.get(activation.key.id)
    if (stream === undefined) return
    const run = runOf(activation)
    if (run?.startedAt !== stream.startedAt) return
    for (const number of stream.counts.keys()) if (!isWriting(run.nodes[number])) stream.counts.delete(number)
    stream.readers.publish(run)
    // Merge the small rows as soon as no step is writing. Retention may delete them from then on, and a later merge
    // would bring them back.
    const merge = stream.counts.size === 0 ? stream.tail.merge() : []
    if (merge.length > 0) this.#shard.commits.add(merge)
  }

  /** Expires old long polls and idle streams. Returns whether readers are waiting. */
  sweep(nowMs: number): boolean {
    let hasReaders = false
    for (const [id, stream] of this.#streams) {
      const isRead = stream.readers.sweep(nowMs)
      hasReaders ||= isRead
      stream.idleSinceMs = isRead || stream.counts.size > 0 ? null : (stream.idleSinceMs ?? nowMs)
      if (nowMs - (stream.idleSinceMs ?? nowMs) >= IDLE_MS) this.#streams.delete(id)
    }
    return hasReaders
  }

  #append(activation: Activation, number: number, chunks: ChunkBatch, respond: Respond): void {
    const { tail, readers, counts } = this.#streamOf(activation)
    const count = counts.get(number)!
    // There is a gap: the stream has lost acknowledged chunks, as after the restore of a backup.
    if (chunks.index > count) return this.#shard.afterConfirmedCommit(() => respond(REFUSED))
    // A batch with a lower index is a repetition, and is only acknowledged.
    if (chunks.index === count) {
      // Positions start with a revision of the run. An empty commit gives one that no earlier owner has used.
      if (!tail.canAppend) {
        if (!activation.transition(() => {})) return respond(NOT_NOW)
        tail.startRevision(activation.machine!.revision)
      }
      const run = runOf(activation)!
      this.#shard.commits.add(
        tail.append([{ type: 'chunks', step: outputNameOf(run, stepAt(run, number)), ...chunks }]),
      )
      counts.set(number, count + chunks.count)
      readers.publish(run)
    }
    this.#shard.commits.afterCommit(() => respond(DONE))
  }

  /**
   * Reads how many chunks of the writer a previous owner has stored. The worker is told to send its batch again, which
   * can then be recognized as new or as a repetition.
   */
  #recoverCount(activation: Activation, number: number, respond: Respond): void {
    const shard = this.#shard
    const { counts } = this.#streamOf(activation)
    const run = runOf(activation)!
    const step = workerStepAt(run, number)
    const name = outputNameOf(run, step)
    const { revision } = step.writer!
    const done = (count: number) => {
      const current = activation.machine === null ? undefined : runOf(activation)?.nodes[number]
      const isUnchanged = isWriting(current) && current.writer?.revision === revision && !counts.has(number)
      if (isUnchanged && shard.activations.get(activation.key.id) === activation) counts.set(number, count)
      respond(NOT_NOW)
    }
    const read = () => countChunks(shard.host.ports.db, activation.key, name, revision)
    shard.commits.afterCommit(() => shard.read(read, { done, failed: (error) => respond(failureOf(error)) }))
  }

  /**
   * Returns a run's stream, and creates it if needed. In that case, no stored event may be later than `revision`.
   */
  #streamOf(activation: Activation, revision = activation.machine!.revision): Stream {
    const { key } = activation
    const { startedAt, hasOutput } = runOf(activation)!
    let stream = this.#streams.get(key.id)
    if (stream?.startedAt !== startedAt) {
      const tail = new OutputTail(key, hasOutput ? [revision + 1, 0] : STREAM_START, this.#shard.host.ports.limits)
      const readers = new OutputReaders(this.#shard, key, startedAt, tail)
      stream = { startedAt, tail, readers, counts: new Map(), idleSinceMs: null }
      this.#streams.set(key.id, stream)
    }
    stream.idleSinceMs = null
    return stream
  }
}

/**
 * Decides about the chunks of a report: 'append' if they come from the writer, 'open' if their sender becomes the
 * writer, 'wait' if that cannot be decided yet, and otherwise 'refuse'.
 *
 * A job that was presumed lost may still be running, beside a replacement with the same job number. If they are on
 * different workers, the replacement is on the one to which the owner has sent the job. If they are on the same worker,
 * the replacement has the higher `serial`.
 */
function verdictOn(
  run: RunState | undefined,
  report: JobReport,
  attempt: TaskAttempt | undefined,
): 'append' | 'open' | 'wait' | 'refuse' {
  if (run === undefined || !isCurrentJob(run, report.jobId)) return 'refuse'
  const holder = holderOf(run, report, attempt)
  if (holder === 'other') return 'refuse'
  const step = workerStepAt(run, report.jobId.node)
  if (isWriter(step, report)) return 'append'
  const { writer } = step
  const isOlder = writer?.host === report.host && writer.serial > report.serial!
  if (report.chunks!.index > 0 || isOlder) return 'refuse'
  // A new owner has yet to learn which copy is the replacement.
  return writer !== undefined && holder === 'unknown' ? 'wait' : 'open'
}

/** Skips the output of the runs that the current one has replaced. */
function withinRun({ machine }: Activation, request: OutputRequest): OutputRequest {
  const firstRevision = (machine!.state as RunEntityState).predecessor?.revision ?? 0
  return request.after[0] < firstRevision ? { ...request, after: [firstRevision, 0] } : request
}

function holderOf(run: RunState, report: JobReport, attempt: TaskAttempt | undefined): Holder {
  if (isStrayInlineReport(run, report)) return 'other'
  // An inline step (`ctx.step`) has no `TaskAttempt`, because it runs where its function does.
  if (attempt === undefined) return 'reporter'
  if (attempt.workers.length === 0) return 'unknown'
  return attempt.workers.some(({ name }) => name === report.host) ? 'reporter' : 'other'
}

function isWriting(step: StepState | undefined): step is WorkerStep {
  return runsOnWorker(step) && step.status === 'running' && step.writer !== undefined
}
