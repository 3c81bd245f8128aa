import type { AppPorts } from '../../base/ports.js'
import { coalesced } from '../../base/timing.js'
import { readBlockedJobs } from './blocked-jobs.js'
import { isWaiting, type TaskAttempt } from './task-attempt.js'

interface LostTasksOwner {
  readonly app: string
  /** Whether the named worker may be running jobs that it has not listed to this host. */
  isUnaccountedFor(worker: string): boolean
  requeue(attempt: TaskAttempt): void
}

/**
 * Delays the requeueing of tasks whose worker has stopped responding. That worker may only be busy, and still be
 * running them. A task is requeued once the worker has listed its jobs, has closed its connection, or has been silent
 * for its `taskLivenessTimeout`. That timeout is long, because a task that is requeued too early runs twice.
 *
 * This class adds 1 to `queued.holds` for as long as it keeps a task. A task is not dispatched while `holds` is above
 * 0.
 */
export class LostTasks {
  readonly #ports: AppPorts
  readonly #owner: LostTasksOwner
  /**
   * The held tasks, by the unresponsive worker that they wait for. Each is paired with all workers that may be running
   * it.
   */
  readonly #held = new Map<string, [TaskAttempt, readonly string[]][]>()
  /** The tasks that no worker can be running any more, and that `#requeue` has yet to take. */
  readonly #released: TaskAttempt[] = []

  constructor(ports: AppPorts, owner: LostTasksOwner) {
    this.#ports = ports
    this.#owner = owner
  }

  /** Requeues the task once none of `workers` can be running it unnoticed. */
  add(attempt: TaskAttempt, workers: readonly string[]): void {
    // `isOpen` is false if the run no longer needs this attempt, or has moved to another host. Then there is no reason
    // to wait for a worker.
    const silent = attempt.isOpen ? workers.find((name) => this.#owner.isUnaccountedFor(name)) : undefined
    attempt.holds++
    if (silent === undefined) {
      this.#released.push(attempt)
      if (this.#released.length === 1) void this.#requeue()
    } else this.#held.getOrInsert(silent, []).push([attempt, workers])
  }

  /**
   * Checks the held tasks again. One whose worker is accounted for may still have to wait for another of its workers.
   */
  tick(): void {
    for (const [name, tasks] of this.#held) {
      if (this.#owner.isUnaccountedFor(name)) continue
      this.#held.delete(name)
      for (const [attempt, workers] of tasks) {
        attempt.holds--
        this.add(attempt, workers)
      }
    }
  }

  readonly #requeue = coalesced(async () => {
    const tasks = this.#released.splice(0)
    // A job that blocked its host's event loop, so that the watchdog killed the host, counts as a failed attempt. If
    // this read fails, such a job just runs once more.
    const blocked = await readBlockedJobs(this.#ports.db, this.#owner.app).catch(() => [])
    for (const attempt of tasks) {
      attempt.holds--
      // Skip a task that has ended, that a worker has taken, or that something else still holds back.
      if (!isWaiting(attempt)) continue
      // If the task has blocked its host, this records the failed attempt.
      const hasFailed = attempt.source.failIfBlocked(attempt, blocked)
      if (hasFailed) continue
      // A cancelled task is passed on even if it is in its queue already, because `requeue` ends it.
      if (!attempt.isQueued || attempt.isCancelled) this.#owner.requeue(attempt)
    }
  })
}
