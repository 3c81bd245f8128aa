import type { HostRow } from '../../entity/rows.js'
import type { AppPorts } from '../ports.js'
import type { HostLink } from '../routing/link.js'
import type { Router } from '../routing/router.js'
import { TaskQueue } from './task-queue.js'
import type { Issuer, Ticket, WorkerLink } from './ticket.js'
import type { Worker } from './worker.js'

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
  readonly issuers = new Set<Issuer>()
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #workers = new Map<string, WorkerLink & { readonly isGone: () => boolean }>()
  readonly #queues = new Map<string, TaskQueue>()
  readonly #owedByKey = new Map<string, number>()
  #owed = 0

  constructor(ports: AppPorts, router: Router, local: Worker) {
    this.#ports = ports
    this.#router = router
    const { name, offers } = local
    const order = local.serve.bind(local, this)
    this.#workers.set(name, { name, tasks: new Set(Object.keys(offers)), order, isGone: () => false })
  }

  get queued(): HostRow['queued'] {
    return Object.fromEntries([...this.#queues].filter(([, { size }]) => size > 0).map(([id, { size }]) => [id, size]))
  }

  /**
   * Refreshes and returns the reachable workers. A newly connected worker is asked for its jobs before it is sent
   * anything else.
   */
  findWorkers(): WorkerLink[] {
    for (const [name, { isGone }] of this.#workers) if (isGone()) this.#workers.delete(name)
    for (const [name, { tasks }] of this.#router.directory.hosts) {
      const link = this.#workers.has(name) ? null : this.#router.responsiveLink(name)
      if (link !== null && Object.keys(tasks).length > 0) this.#add(name, link, new Set(Object.keys(tasks)))
    }
    return [...this.#workers.values()]
  }

  queueOf({ task }: Ticket): TaskQueue {
    if (!this.#queues.has(task)) this.#queues.set(task, new TaskQueue(this.#ports, task, this.#workers))
    return this.#queues.get(task)!
  }

  onOpened({ key }: Ticket): void {
    this.#count(key, 1)
  }

  close(ticket: Ticket): void {
    ticket.isOpen = false
    this.queueOf(ticket).onClosed(ticket)
    this.#count(ticket.key, -1)
  }

  /** Backpressure: whether new runs with this fairness key must be rejected. At twice the limit, all keys are. */
  isFull(keyOf: () => string): boolean {
    const { limits } = this.#ports
    if (!limits.exceeds('pendingTasksMax', this.#owed)) return false
    return this.#owed > 2 * limits.pendingTasksMax || (this.#owedByKey.get(keyOf()) ?? 0) > KEY_SHARE * limits.pendingTasksMax
  }

  beat(): void {
    this.findWorkers()
    for (const queue of this.#queues.values()) queue.beat()
  }

  #add(name: string, link: HostLink, tasks: ReadonlySet<string>): void {
    const { failures } = link
    const isGone = () => link.failures !== failures
    const worker = { name, tasks, isGone, order: link.sendToWorker.bind(link, failures) }
    this.#workers.set(name, worker)
    for (const issuer of this.issuers) void issuer.survey(worker)
  }

  #count(key: string, by: number): void {
    const count = (this.#owedByKey.get(key) ?? 0) + by
    if (count === 0) this.#owedByKey.delete(key)
    else this.#owedByKey.set(key, count)
    this.#owed += by
  }
}
