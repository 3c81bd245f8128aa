import type { WorkerJob } from './task-job.js'

interface SuspectsDeps {
  /** Starts a job after recording that it runs alone, so that a crash counts against it. */
  startAlone(job: WorkerJob): void
  start(job: WorkerJob): void
}

/**
 * Paces the suspects of a worker.
 *
 * The first suspect runs alone, so that the next crash can be attributed to it. Usually all are innocent, because the hosts
 * died for another reason. So each one that ends makes room for two more, as in TCP's slow start. A crash while several
 * suspects run counts against none of them. But a job that keeps being lost loses `mayJoinSuspects`, and must then run
 * alone again.
 */
export class Suspects {
  readonly waiting = new Set<WorkerJob>()
  readonly #running = new Set<WorkerJob>()
  readonly #deps: SuspectsDeps
  /** How many suspects may run at once. It grows by one with each that ends, and is reset when none is left. */
  #runningMax = 1
  #isRunningAlone = false

  constructor(deps: SuspectsDeps) {
    this.#deps = deps
  }

  add(job: WorkerJob): void {
    this.waiting.add(job)
    this.#startSome()
  }

  remove(job: WorkerJob): void {
    const wasRunning = this.#running.delete(job)
    if (!wasRunning && !this.waiting.delete(job)) return
    if (wasRunning) this.#runningMax++
    if (this.#running.size === 0) this.#isRunningAlone = false
    if (this.#running.size + this.waiting.size === 0) this.#runningMax = 1
    this.#startSome()
  }

  #startSome(): void {
    for (const job of this.waiting) {
      const mustRunAlone = this.#runningMax === 1 || !job.spec.mayJoinSuspects
      if (this.#isRunningAlone || this.#running.size >= (mustRunAlone ? 1 : this.#runningMax)) return
      this.waiting.delete(job)
      this.#running.add(job)
      this.#isRunningAlone = mustRunAlone
      if (mustRunAlone) this.#deps.startAlone(job)
      else this.#deps.start(job)
    }
  }
}
