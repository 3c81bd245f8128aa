import type { JobId } from '../../workflow/jobs.js'
import type { Job, WorkerRequest, Respond } from '../messages.js'

/** A worker, as long as its connection stands. */
export interface WorkerLink {
  readonly name: string
  readonly tasks: ReadonlySet<string>
  order(order: WorkerRequest, respond: Respond): void
}

/** A job that a run owes, in the memory of its owner. It stays there when the run does not, so it has no arguments. */
export interface Ticket {
  readonly issuer: Issuer
  /** Of the run. */
  readonly id: string
  readonly key: string
  readonly task: string
  readonly jobId: JobId
  /** False once the run no longer wants it, or the claim has ended. */
  isOpen: boolean
  /** It is in its queue, or on its way there or from there. */
  isQueued: boolean
  hasNoWorker: boolean
  /** What the run has to record before this is handed out. */
  doubt: string | null
  /** The workers that have it. */
  holders: readonly WorkerLink[]
}

/** The group that a ticket is from. */
export interface Issuer {
  /** The job, if it can leave at once. */
  maybeJob(ticket: Ticket): Job | null
  /** Loads the run, and takes the step that is needed. Calls `done` if the job can leave then. */
  prepare(ticket: Ticket, done: (jobOf: () => Job | null) => void): void
  markUnserved(ticket: Ticket): void
  /** Takes over the jobs of the group that the worker has, and aborts those that are no longer wanted. */
  survey(worker: WorkerLink): Promise<void>
}

export function isWaiting({ isOpen, holders }: Ticket): boolean {
  return isOpen && holders.length === 0
}
