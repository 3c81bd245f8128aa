import type { Job, WorkerRequest } from '../messages.js'
import type { AppPorts } from '../ports.js'
import { FairQueue } from './fair-queue.js'
import { isWaiting, type Ticket, type WorkerLink } from './ticket.js'

/**
 * How long the queue waits for a task's run to load before it moves on, for example because the run's range is
 * unavailable.
 */
const PREPARE_MS = 100
const UNSERVED_PER_BEAT = 200

/**
 * The queue of one task definition, across all shards that this host owns. It requests slots from the workers that have
 * the task, and fills the granted slots round-robin by fairness key. If there is no such worker for too long, it marks
 * the waiting runs as stuck.
 */
export class TaskQueue {
  readonly #ports: AppPorts
  readonly #task: string
  readonly #workers: ReadonlyMap<unknown, WorkerLink>
  /**
   * Entries that were closed or found at a worker are removed lazily: when they reach the front, or when half the queue
   * is obsolete.
   */
  #waiting = new FairQueue<Ticket>()
  #obsolete = 0
  /** Tasks that reached the front and whose runs have since been loaded. They get the next slots. */
  readonly #prepared: (readonly [Ticket, () => Job | null])[] = []
  #preparing = 0
  readonly #asked = new WeakSet<WorkerLink>()
  #isAsking = false
  #isResting = false
  #servedMs: number
  /** Tasks that have yet to be marked as having no worker. Null while there is a worker. */
  #unmarked: Ticket[] | null = null

  constructor(ports: AppPorts, task: string, workers: ReadonlyMap<unknown, WorkerLink>) {
    this.#ports = ports
    this.#task = task
    this.#workers = workers
    this.#servedMs = ports.clock.monotonicMs()
  }

  get size(): number {
    return this.#waiting.size + this.#prepared.length
  }

  push(ticket: Ticket): void {
    ticket.isQueued = isWaiting(ticket)
    if (!ticket.isQueued) return
    this.#waiting.push(ticket.key, ticket)
    this.#unmarked?.push(ticket)
    this.#askSoon()
  }

  onClosed({ isQueued }: Ticket): void {
    if (isQueued) this.#obsolete++
  }

  /**
   * Assigns a task to a worker. The worker replies when it no longer has the job; if the task is still open then, it is
   * requeued.
   */
  entrust(worker: WorkerLink, ticket: Ticket, order: WorkerRequest): void {
    ticket.holders = [...ticket.holders, worker]
    worker.order(order, (reply) => {
      ticket.holders = ticket.holders.filter((holder) => holder !== worker)
      if (!ticket.isOpen) return
      if (reply.type !== 'failure') ticket.doubt = `host ${worker.name} dropped the task`
      else if (reply.code !== 'OVERLOADED') ticket.doubt = `the task was lost: ${reply.message}`
      if (!ticket.isQueued) this.push(ticket)
    })
  }

  beat(): void {
    const { clock, limits } = this.#ports
    if (2 * this.#obsolete > this.#waiting.size) this.#compact()
    if (this.#offering().length > 0) {
      this.#servedMs = clock.monotonicMs()
      this.#unmarked = null
      if (this.size > 0) this.#askSoon()
    } else if (limits.exceeds('noWorkerMs', clock.monotonicMs() - this.#servedMs)) {
      for (const [ticket] of this.#prepared.splice(0)) this.push(ticket)
      this.#unmarked ??= this.#waiting.toArray()
      for (const ticket of this.#unmarked.splice(-UNSERVED_PER_BEAT)) ticket.issuer.markUnserved(ticket)
    }
  }

  #compact(): void {
    const tickets = this.#waiting.toArray()
    this.#waiting = new FairQueue()
    this.#obsolete = 0
    this.#unmarked = null
    for (const ticket of tickets) this.push(ticket)
  }

  /** Returns the workers that have this task, with this host's own worker first. */
  #offering(): WorkerLink[] {
    return [...this.#workers.values()].filter(({ tasks }) => tasks.has(this.#task))
  }

  /** Requests slots in a microtask, so that one request covers all tasks of a committed batch. */
  #askSoon(): void {
    if (this.#isAsking) return
    this.#isAsking = true
    void Promise.resolve().then(() => {
      this.#isAsking = false
      for (const worker of this.#offering()) this.#ask(worker)
    })
  }

  #ask(worker: WorkerLink): void {
    const count = this.#preparing > 0 ? this.#prepared.length : this.size
    if (count === 0 || this.#isResting || this.#asked.has(worker)) return
    this.#asked.add(worker)
    worker.order({ op: 'slots', task: this.#task, count }, (reply) => {
      this.#asked.delete(worker)
      if (reply.type !== 'slots') return
      if (this.#fill(worker, reply.count) > 0) worker.order({ op: 'slots', task: this.#task, count: 0 }, () => {})
      if (this.size > 0) this.#askSoon()
    })
  }

  /**
   * Sends jobs into the granted slots, and returns how many are unused. It dequeues no more tasks than there are slots,
   * because dequeued tasks would get ahead of fairness keys that arrive later.
   */
  #fill(worker: WorkerLink, room: number): number {
    let left = room
    let bytes = 0
    while (left > 0 && (this.#prepared.length > 0 || (this.#waiting.size > 0 && left > this.#preparing))) {
      const [ticket, prepared] = this.#prepared.shift() ?? [this.#waiting.shift()!]
      ticket.isQueued = false
      if (!isWaiting(ticket)) continue
      const job = prepared?.() ?? ticket.issuer.maybeJob(ticket)
      if (job === null) this.#prepare(ticket, room)
      else {
        left--
        this.entrust(worker, ticket, { op: 'run', job })
        bytes += job.args.length
      }
      if (this.#ports.limits.exceeds('messageBytesTarget', bytes)) {
        this.#rest()
        break
      }
    }
    return left
  }

  /**
   * Yields to the event loop. Many tasks may take the same large value, and encoding it for all of them in one go would
   * leave pings unanswered.
   */
  #rest(): void {
    this.#isResting = true
    this.#ports.clock.setTimer(1, () => {
      this.#isResting = false
      this.#askSoon()
    })
  }

  #prepare(ticket: Ticket, room: number): void {
    let isAwaited = true
    const goOn = () => {
      if (isAwaited) this.#preparing--
      isAwaited = false
      cancel()
      this.#askSoon()
    }
    const cancel = this.#ports.clock.setTimer(PREPARE_MS, goOn)
    this.#preparing++
    ticket.isQueued = true
    ticket.issuer.prepare(ticket, (jobOf) => {
      // While the store is unavailable, more and more tasks are dequeued and time out. Requeue the excess to stay fair
      // to other keys.
      if (isAwaited || this.#prepared.length < room) this.#prepared.push([ticket, jobOf])
      else this.push(ticket)
      goOn()
    })
  }
}
