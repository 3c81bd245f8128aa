const REPLICAS_PER_SCAN = 1_000

/**
 * How much to stretch the interval of a job that scans all replicas, so that its cost per second stays bounded. For
 * example, with 2,500 replicas the factor is 3, and the job runs a third as often.
 */
export function scanIntervalFactor(replicas: { readonly size: number }): number {
  return Math.max(1, Math.ceil(replicas.size / REPLICAS_PER_SCAN))
}

/** A periodic task. */
export interface PeriodicJob {
  readonly everyTicks: number
  /** Whether the job has work. If not, it causes no loop iteration. By default a job always runs. */
  isWaiting?(tick: number): boolean
  run(): void
}

/** Runs a node's periodic tasks, each at its own interval. */
export class JobScheduler {
  readonly #jobs: readonly PeriodicJob[]

  constructor(jobs: readonly PeriodicJob[]) {
    this.#jobs = jobs
  }

  isDue(tick: number): boolean {
    return this.#jobs.some((job) => isDue(job, tick))
  }

  run(tick: number): void {
    for (const job of this.#jobs) if (isDue(job, tick)) job.run()
  }
}

function isDue({ everyTicks, isWaiting }: PeriodicJob, tick: number): boolean {
  return tick % everyTicks === 0 && (isWaiting === undefined || isWaiting(tick))
}
