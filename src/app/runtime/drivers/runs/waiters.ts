import { type Outcome, type RejectedError, rejectionOutcome } from '../../../model/entity/calls/outcome.js'
import type { VisitorWait } from '../../../model/entity/calls/visitor.js'
import type { RowKey } from '../../../model/entity/rows.js'
import { encode } from '../../../model/entity/values/values.js'
import { expectDeclared } from '../../../model/workflow/api/run-schemas.js'
import { replacedOutcome } from '../../../model/workflow/commands/id-reuse.js'
import { unexpectedRunOutcome } from '../../../model/workflow/commands/owner.js'
import { workflowOf } from '../../../model/workflow/definitions/definition.js'
import { journalKeys } from '../../../model/workflow/rows/journal.js'
import {
  allSteps,
  type FunctionRun,
  isFunctionRun,
  type RunEntityState,
  type RunState,
} from '../../../model/workflow/state/run.js'
import { childId } from '../../../model/workflow/steps/children.js'
import { forgottenAnswer, publishedOutcome, updateOutcome } from '../../../model/workflow/views/function-views.js'
import { runOutcome } from '../../../model/workflow/views/run-views.js'
import { AWAITED_MS } from '../../base/awaited-work.js'
import {
  type AwaitedRequest,
  type EndWaitRequest,
  type EntityAddress,
  failure,
  failureOf,
  type HostReply,
  type Respond,
  type WaitNotice,
  type WaitRequest,
} from '../../base/messages.js'
import type { Activation } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'
import { runOf } from '../loaded-run.js'
import type { WorkerLink } from './task-attempt.js'

/** A waiting caller must repeat its request after this time, so callers that have gone away do not accumulate. */
const WAIT_MS = 20_000
/** The caller retries after `UNAVAILABLE`, so this makes it poll again. */
const NOT_YET = failure({ code: 'UNAVAILABLE', message: 'the run has not finished yet' })

/** A run with more open children is a batch, whose other children stay background work. */
const AWAITED_CHILDREN_MAX = 100

interface Waiter {
  readonly request: WaitRequest
  readonly respond: Respond
  /** The time of the run's last commit when the request arrived. */
  readonly commitMs: number
}

/**
 * Holds the long polls for the runs of one shard. A caller can wait for a run's `result`, for the `answer` to an
 * update, or for a change of a value that the run has `published` with `ctx.publish`.
 *
 * A waiter does not keep its run in memory. A reply is sent only once the state behind it is committed, and the store
 * has confirmed that this host still owns the shard.
 */
export class RunWaiters {
  readonly #shard: Shard
  /** By run id, oldest first. The waiters of one run expire together. */
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly waiters: Set<Waiter> }>()
  readonly #workersOf: (id: string) => WorkerLink[]

  /** `workersOf` lists the workers that have jobs of a run. */
  constructor(shard: Shard, workersOf: (id: string) => WorkerLink[]) {
    this.#shard = shard
    this.#workersOf = workersOf
  }

  serve(activation: Activation, request: WaitRequest, respond: Respond): void {
    const waiter = { request, respond, commitMs: activation.machine?.timeMs ?? 0 }
    if (this.#maybeRespond(activation, waiter)) return
    const waiting = this.#waiting.get(request.id) ?? {
      sinceMs: this.#shard.host.ports.clock.monotonicMs(),
      waiters: new Set(),
    }
    waiting.waiters.add(waiter)
    this.#waiting.set(request.id, waiting)
    if (request.op === 'result' && request.awaitedBy !== undefined) this.#charge(activation, request, request.awaitedBy)
  }

  onNotice(notice: WaitNotice): void {
    if (notice.op === 'endWait') this.#end(notice)
    else this.#spread(notice)
  }

  /** Drops a poll whose caller has stopped waiting. The run goes on, as background work. */
  #end({ id, pollId }: EndWaitRequest): void {
    const { waiters } = this.#waiting.get(id) ?? {}
    if (waiters === undefined) return
    for (const waiter of waiters) {
      const { request, respond } = waiter
      if (request.pollId !== pollId) continue
      waiters.delete(waiter)
      if (request.awaitedBy !== undefined)
        this.#shard.host.ports.scheduler.awaited.remove(request, request.awaitedBy.id)
      respond(NOT_YET)
    }
    if (waiters.size === 0) this.#waiting.delete(id)
  }

  /** Charges a run to the visitor who waits for it. Only a young run is, so that asking again does not prolong that. */
  #charge({ machine }: Activation, { type, id }: WaitRequest, wait: VisitorWait): void {
    const { startedAt = 0 } = (machine!.state as RunEntityState).run ?? {}
    const remainingMs = Math.min(wait.remainingMs, Math.ceil(startedAt + AWAITED_MS - this.#shard.nowMs()))
    if (remainingMs > 0) this.#spread({ op: 'awaited', type, id, awaitedBy: { ...wait, remainingMs } })
  }

  /** Marks a run as awaited, and the jobs and children that it has already started. Later ones carry the wait themselves. */
  #spread(notice: AwaitedRequest): void {
    const { host, activations } = this.#shard
    const isNew = host.ports.scheduler.awaited.add(notice, notice.awaitedBy)
    if (!isNew) return
    for (const worker of new Set(this.#workersOf(notice.id))) worker.send(notice, () => {})
    const activation = activations.get(notice.id)
    const run = activation?.machine ? runOf(activation) : undefined
    if (run === undefined) return
    for (const child of firstOpenChildren(run)) host.router.send({ ...notice, ...child }, () => {})
  }

  onChange(activation: Activation): void {
    const { waiters } = this.#waiting.get(activation.key.id) ?? {}
    if (waiters === undefined) return
    for (const waiter of waiters) if (this.#maybeRespond(activation, waiter)) waiters.delete(waiter)
    if (waiters.size === 0) this.#waiting.delete(activation.key.id)
  }

  /** Expires old long polls. Returns whether any remain. */
  sweep(nowMs: number): boolean {
    for (const [id, { sinceMs, waiters }] of this.#waiting) {
      if (nowMs - sinceMs < WAIT_MS) return true
      this.#waiting.delete(id)
      for (const { respond } of waiters) respond(NOT_YET)
    }
    return false
  }

  /** Answers a waiter if the run's state allows that, and returns whether it did. */
  #maybeRespond({ key, machine }: Activation, { request, respond, commitMs }: Waiter): boolean {
    const state = machine?.state as RunEntityState
    const { run } = state
    // The next two checks answer a caller who waits for an earlier run with this id.
    if (this.#maybeSend(unexpectedRunOutcome(request, run), respond)) return true
    if (request.op !== 'answer' && this.#maybeSend(replacedOutcome(key.id, state, request.startedAt), respond))
      return true
    if (request.op === 'result' || run === undefined)
      return this.#maybeSend(runOutcome(request.type, key.id, state), respond)
    if (!isFunctionRun(run))
      return this.#maybeSend(
        { rejected: 'INVALID_STATE', details: `${key.id} is a run of a graph, which publishes no values` },
        respond,
      )
    if (request.op === 'published')
      return this.#maybeSend(this.#refusalOf(run, request.name) ?? publishedOutcome(run, request, commitMs), respond)
    const outcome = updateOutcome(key.id, run, request.update)
    if (outcome !== 'answered') return this.#maybeSend(outcome, respond)
    // The update has been answered, and the answer is in a row of its own.
    const row = journalKeys.answer({ run: key, startedAt: run.startedAt }, request.update)
    this.#shard.afterConfirmedCommit(() => this.#sendAnswer(key.id, row, respond))
    return true
  }

  /**
   * Rejects a name that the workflow does not declare as a published value. A run of another version, or one that has
   * published the name, is exempt, because earlier code may have declared it.
   */
  #refusalOf(run: FunctionRun, name: string): Outcome | null {
    const { type, runSchemas, workflowVersion } = workflowOf(this.#shard.definition)
    if (run.version !== workflowVersion || run.function.published.some((each) => each.name === name)) return null
    try {
      expectDeclared(type, runSchemas, 'published', name)
      return null
    } catch (error) {
      return rejectionOutcome(error as RejectedError)
    }
  }

  #maybeSend(outcome: Outcome | null, respond: Respond): boolean {
    if (outcome === null) return false
    const reply = replyWith(outcome)
    this.#shard.afterConfirmedCommit(() => respond(reply))
    return true
  }

  #sendAnswer(id: string, row: RowKey, respond: Respond): void {
    this.#shard.read(() => this.#shard.host.ports.db.get<Outcome>(row), {
      done: (outcome) => respond(replyWith(outcome ?? forgottenAnswer(id))),
      failed: (error) => respond(failureOf(error)),
    })
  }
}

function firstOpenChildren(run: RunState): EntityAddress[] {
  const children: EntityAddress[] = []
  for (const step of allSteps(run)) {
    if (step.kind !== 'children') continue
    for (const child of step.children.open.slice(0, AWAITED_CHILDREN_MAX - children.length))
      children.push({ type: step.spec.target, id: childId(run, step.number, child) })
  }
  return children
}

function replyWith(outcome: Outcome): HostReply {
  return { type: 'outcomes', outcomes: [encode(outcome)] }
}
