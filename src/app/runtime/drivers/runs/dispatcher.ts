import type { HeartbeatRow } from '../../../model/entity/rows.js'
import type { AppPorts } from '../../base/ports.js'
import type { HostLink } from '../../routing/link.js'
import type { LocalWorker, Router } from '../../routing/router.js'
import type { RunValues } from '../../storage/values/run-values.js'
import { ValueSweeper } from '../values/sweep.js'
import { LostTasks } from './lost-tasks.js'
import type { QueuedTask, TaskSource, WorkerLink } from './queued-task.js'
import { TaskQueue } from './task-queue.js'

/**
 * Once a host is over its limit of outstanding tasks, a fairness key holding more than this share of the limit cannot
 * start runs.
 */
const KEY_SHARE = 1 / 1_000

/**
 * Dispatches the tasks of all workflow shards that this host owns. It tracks the reachable workers and keeps one
 * in-memory `TaskQueue` per task definition. Tasks are pushed to workers; nothing polls the store.
 */
export class Dispatcher {
  readonly sources = new Set<TaskSource>()
  readonly values: RunValues
  readonly valueSweeper: ValueSweeper
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #workers = new Map<string, WorkerLink & { readonly isDisconnected: () => boolean }>()
  /** The workers that have listed their jobs on their current connection. */
  readonly #reconciled = new WeakSet<WorkerLink>()
  readonly #lost: LostTasks
  readonly #queues = new Map<string, TaskQueue>()
  readonly #outstandingByKey = new Map<string, number>()
  #outstanding = 0

  constructor(ports: AppPorts, router: Router, local: LocalWorker, values: RunValues) {
    this.#ports = ports
    this.values = values
    this.valueSweeper = new ValueSweeper(ports, router, values.storage)
    this.#router = router
    this.#lost = new LostTasks(ports, {
      app: router.directory.app,
      isUnaccountedFor: (worker) => this.#isUnaccountedFor(worker),
      requeue: (queued) => this.queueOf(queued).push(queued),
    })
    const { name, taskStats } = local
    const send = local.serve.bind(local, this)
    this.#workers.set(name, { name, tasks: new Set(Object.keys(taskStats)), send, isDisconnected: () => false })
  }

  get queued(): HeartbeatRow['queued'] {
    return Object.fromEntries([...this.#queues].filter(([, { size }]) => size > 0).map(([id, { size }]) => [id, size]))
  }

  /**
   * Refreshes and returns the reachable workers. A newly connected worker is asked for its jobs before it is sent
   * anything else.
   */
  findWorkers(): WorkerLink[] {
    for (const [name, { isDisconnected }] of this.#workers) if (isDisconnected()) this.#workers.delete(name)
    for (const [name, { taskIds }] of this.#router.directory.workers) {
      const link = this.#workers.has(name) ? null : this.#router.responsiveLink(name)
      if (link !== null) this.#add(name, link, new Set(taskIds))
    }
    return [...this.#workers.values()]
  }

  queueOf({ task }: QueuedTask): TaskQueue {
    if (!this.#queues.has(task)) this.#queues.set(task, new TaskQueue(this.#ports, task, this.#workers, this.#lost))
    return this.#queues.get(task)!
  }

  /** Enqueues a task that a previous owner may have dispatched to any worker. */
  recover(queued: QueuedTask): void {
    const workers = [...this.#router.directory.workers].filter(([, { taskIds }]) => taskIds.includes(queued.task))
    queued.isQueued = false
    this.#lost.add(
      queued,
      workers.map(([name]) => name),
    )
  }

  onOpened({ fairnessKey }: QueuedTask): void {
    this.#count(fairnessKey, 1)
  }

  close(queued: QueuedTask): void {
    queued.isOpen = false
    this.queueOf(queued).onClosed(queued)
    this.#count(queued.fairnessKey, -1)
  }

  /** Backpressure: whether new runs with this fairness key must be rejected. At twice the limit, all keys are. */
  isFull(keyOf: () => string): boolean {
    const { limits } = this.#ports
    if (!limits.exceeds('pendingTasksMax', this.#outstanding)) return false
    return (
      this.#outstanding > 2 * limits.pendingTasksMax ||
      (this.#outstandingByKey.get(keyOf()) ?? 0) > KEY_SHARE * limits.pendingTasksMax
    )
  }

  tick(): void {
    this.findWorkers()
    this.#lost.tick()
    this.valueSweeper.tick()
    // The runs of a paused app must not become stuck for lack of a worker.
    if (this.#router.directory.pause.isPaused) return
    for (const queue of this.#queues.values()) queue.tick()
  }

  #add(name: string, link: HostLink, tasks: ReadonlySet<string>): void {
    const { failures } = link
    const isDisconnected = () => link.failures !== failures
    const worker = { name, tasks, isDisconnected, send: link.sendToWorker.bind(link, failures) }
    this.#workers.set(name, worker)
    void Promise.all([...this.sources].map((source) => source.reconcile(worker))).then(() =>
      this.#reconciled.add(worker),
    )
  }

  #isUnaccountedFor(name: string): boolean {
    const worker = this.#workers.get(name)
    const isListed = worker !== undefined && !worker.isDisconnected() && this.#reconciled.has(worker)
    return !isListed && this.#router.mayBeWorking(name)
  }

  #count(key: string, delta: number): void {
    const count = (this.#outstandingByKey.get(key) ?? 0) + delta
    if (count === 0) this.#outstandingByKey.delete(key)
    else this.#outstandingByKey.set(key, count)
    this.#outstanding += delta
  }
}
