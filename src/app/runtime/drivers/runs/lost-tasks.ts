import type { AppPorts } from '../../base/ports.js'
import { coalesced } from '../../base/timing.js'
import { readBlockedJobs } from './blocked-jobs.js'
import { isWaiting, type QueuedTask } from './queued-task.js'

interface LostTasksOwner {
  readonly app: string
  /** Whether the named worker may be running jobs that it has not listed to this host. */
  isUnaccountedFor(worker: string): boolean
  requeue(queued: QueuedTask): void
}

/**
 * Delays the requeueing of tasks whose worker has stopped responding, because it may only be busy and still running
 * them. A task is requeued once that worker has reported which jobs it has, has closed its connection, or has exceeded
 * its `taskLivenessTimeout`. Entities fail over much sooner, since reloading one is cheaper than repeating a task.
 */
export class LostTasks {
  readonly #ports: AppPorts
  readonly #owner: LostTasksOwner
  /**
   * The held tasks, by the unresponsive worker that they wait for. Each is paired with all workers that may be running
   * it.
   */
  readonly #held = new Map<string, [QueuedTask, readonly string[]][]>()
  readonly #released: QueuedTask[] = []

  constructor(ports: AppPorts, owner: LostTasksOwner) {
    this.#ports = ports
    this.#owner = owner
  }

  /** Requeues the task once none of `workers` can be running it unnoticed. */
  add(queued: QueuedTask, workers: readonly string[]): void {
    const silent = queued.isOpen ? workers.find((name) => this.#owner.isUnaccountedFor(name)) : undefined
    queued.holds++
    if (silent === undefined) {
      this.#released.push(queued)
      if (this.#released.length === 1) void this.#requeue()
    } else if (this.#held.has(silent)) this.#held.get(silent)!.push([queued, workers])
    else this.#held.set(silent, [[queued, workers]])
  }

  tick(): void {
    for (const [name, tasks] of this.#held) {
      if (this.#owner.isUnaccountedFor(name)) continue
      this.#held.delete(name)
      for (const [queued, workers] of tasks) {
        queued.holds--
        this.add(queued, workers)
      }
    }
  }

  readonly #requeue = coalesced(async () => {
    const tasks = this.#released.splice(0)
    // Jobs that made a watchdog kill their host count as failed attempts. If this read fails, they just run once more.
    const blocked = await readBlockedJobs(this.#ports.db, this.#owner.app).catch(() => [])
    for (const queued of tasks) {
      queued.holds--
      if (
        isWaiting(queued) &&
        !queued.source.failIfBlocked(queued, blocked) &&
        (!queued.isQueued || queued.isCancelled)
      )
        this.#owner.requeue(queued)
    }
  })
}
