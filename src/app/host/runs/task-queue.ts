import type { Job, WorkerRequest } from '../messages.js'
import type { AppPorts } from '../ports.js'
import { FairQueue } from './fair-queue.js'
import { isWaiting, type Ticket, type WorkerLink } from './ticket.js'

/** A ticket whose range does not answer holds up the others for this long. */
const PREPARE_MS = 100
const UNSERVED_PER_BEAT = 200

/** The waiting jobs of one task, over all groups of a host. It asks workers for room, and fills what they grant. */
export class TaskQueue {
  readonly #ports: AppPorts
  readonly #task: string
  readonly #workers: ReadonlyMap<unknown, WorkerLink>
  /** Tickets that were closed or taken over stay in it until their turn, or until they are half of it. */
  #waiting = new FairQueue<Ticket>()
  #obsolete = 0
  /** They have had their turn. */
  readonly #prepared: (readonly [Ticket, () => Job | null])[] = []
  #preparing = 0
  readonly #asked = new WeakSet<WorkerLink>()
  #isAsking = false
  #isResting = false
  #servedMs: number
  /** Tickets that have yet to be marked as unserved; null while the task is served. */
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

  /** Gives the worker the order, and queues the ticket again if the job ends there while it is still wanted. */
  entrust(worker: WorkerLink, ticket: Ticket, order: WorkerRequest): void {
    ticket.holders = [...ticket.holders, worker]
    worker.order(order, (reply) => {
      ticket.holders = ticket.holders.filter((holder) => holder !== worker)
      if (!ticket.isOpen) return
      if (reply.type !== 'failure') ticket.doubt = `host ${worker.name} has dropped it`
      else if (reply.code !== 'OVERLOADED') ticket.doubt = `it was lost with ${reply.message}`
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

  /** This host's own worker comes first. */
  #offering(): WorkerLink[] {
    return [...this.#workers.values()].filter(({ tasks }) => tasks.has(this.#task))
  }

  /** After the other steps of the same batch. */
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

  /** Returns the room that is left. No more tickets get their turn than there is room for, or later keys would wait. */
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

  /** Many tasks may take one large value. To encode it for all at once would leave pings unanswered. */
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
      // While the store is away, ever more tickets get their turn. They must not all stand before the next key.
      if (isAwaited || this.#prepared.length < room) this.#prepared.push([ticket, jobOf])
      else this.push(ticket)
      goOn()
    })
  }
}
