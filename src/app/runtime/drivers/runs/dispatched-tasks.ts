/**
 * Knows which tasks of a shard may have been given to a worker, although they have no attempt in memory.
 *
 * A run does not record that, because it would cost a commit for each task. So after a crash, every task that was ready may
 * have begun. But an owner that releases its shard leaves a `Handover` in its last batch, and the next one then knows that
 * the other tasks have only been queued.
 */

import type { DispatchedTask, Handover } from '../../../model/entity/rows.js'
import type { RunState } from '../../../model/workflow/state/run.js'
import { isRunningTask, runsOnWorker } from '../../../model/workflow/state/status.js'
import type { WorkerStep } from '../../../model/workflow/state/step.js'
import type { TaskAttempt } from './task-attempt.js'

/** The list is in the shard record. The oldest tasks that do not fit are covered by its time instead. */
const LISTED_BYTES_MAX = 128 * 1024
/** The encoded size of a `DispatchedTask` without its id. */
const TASK_BYTES = 24

interface Takeover {
  readonly handover: Handover | undefined
  readonly lastCommitAt: number
  /** See `PauseFollower.restoredAtMs`. */
  readonly restoredAtMs: number
}

export class DispatchedTasks {
  /**
   * Any step that has been running since this time or earlier may be at a worker. The time is that of a commit, and no
   * step of that commit or an earlier one has a later time. So no clock is involved.
   */
  #upToMs = Number.POSITIVE_INFINITY
  /** The later tasks that earlier owners have dispatched, by run id, for as long as they are running. */
  #listed = new Map<string, DispatchedTask[]>()

  start({ handover, lastCommitAt, restoredAtMs }: Takeover): void {
    // A backup can contain a handover, whose queued tasks have run in the original since.
    this.#upToMs = Math.max(handover?.upToMs ?? lastCommitAt, Math.min(lastCommitAt, restoredAtMs))
    this.#listed = Map.groupBy(handover?.tasks ?? [], ([id]) => id)
  }

  includes(id: string, step: WorkerStep): boolean {
    return step.updatedAt <= this.#upToMs || this.#listed.get(id)?.some((task) => isTaskOf(step, task)) === true
  }

  /** Takes over what is known of an attempt that leaves memory, although its step is still running. */
  onDropped({ mayHaveStarted, readyAt }: TaskAttempt): void {
    if (mayHaveStarted) this.#upToMs = Math.max(this.#upToMs, readyAt)
  }

  /** Forgets the tasks of a run that have ended. */
  onChange(id: string, run: RunState | undefined): void {
    const running = this.#listed.get(id)?.filter((task) => {
      const [, node] = task
      const step = run?.nodes[node]
      return runsOnWorker(step) && isRunningTask(step) && isTaskOf(step, task)
    })
    if (running?.length) this.#listed.set(id, running)
    else this.#listed.delete(id)
  }

  /** Adds the attempts in memory. None of them may be dispatched afterwards. */
  toHandover(claimId: string, attempts: Iterable<TaskAttempt>): Handover {
    const all = [...this.#listed.values()].flat()
    for (const { id, jobId, readyAt, mayHaveStarted } of attempts) {
      const isListed = this.#listed.get(id)?.some(([, node]) => node === jobId.node)
      if (mayHaveStarted && !isListed) all.push([id, jobId.node, jobId.jobNumber, readyAt])
    }
    const tasks: DispatchedTask[] = []
    let bytes = 0
    for (const task of all.sort((a, b) => readyAtOf(b) - readyAtOf(a))) {
      const [id] = task
      bytes += TASK_BYTES + Buffer.byteLength(id)
      if (readyAtOf(task) <= this.#upToMs) break
      if (bytes > LISTED_BYTES_MAX) return { claimId, upToMs: readyAtOf(task), tasks }
      tasks.push(task)
    }
    return { claimId, upToMs: this.#upToMs, tasks }
  }
}

function isTaskOf(step: WorkerStep, [, node, jobNumber]: DispatchedTask): boolean {
  return step.number === node && step.jobNumber === jobNumber
}

function readyAtOf([, , , readyAt]: DispatchedTask): number {
  return readyAt
}
