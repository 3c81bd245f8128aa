const REPLICAS_PER_SCAN = 1_000

/**
 * How much to stretch the interval of a job that scans all replicas, so that its cost per second stays bounded. For
 * example, with 2,500 replicas the factor is 3, and the job runs a third as often.
 */
export function scanIntervalFactor(replicas: { readonly size: number }): number {
  return Math.max(1, Math.ceil(replicas.size / REPLICAS_PER_SCAN))
}

/** Work that a node repeats at the ticks of its main loop. */
export interface PeriodicJob {
  /** The job runs only at multiples of this. By default, every tick qualifies. */
  readonly everyTicks?: number
  /**
   * Whether the job has something to do at `tick`. By default it always has. This is also asked about the next few
   * ticks, to find out for how long the node may sleep, so it must not change anything.
   */
  hasWork?(tick: number): boolean
  /** Whether the job also runs without `hasWork`, at ticks that get a loop iteration for another reason. */
  readonly isOpportunistic?: boolean
  run(tick: number): void
}

/**
 * Runs all of a node's periodic jobs, in the order in which they were registered. It also tells which ticks need a loop
 * iteration, so a job cannot be left out of that decision.
 */
export class JobScheduler {
  readonly #jobs: Required<PeriodicJob>[] = []

  register({ everyTicks = 1, hasWork = () => true, isOpportunistic = false, run }: PeriodicJob): void {
    this.#jobs.push({ everyTicks, hasWork, isOpportunistic, run })
  }

  /** Whether any job needs a loop iteration at `tick`. */
  isDue(tick: number): boolean {
    return this.#jobs.some((job) => tick % job.everyTicks === 0 && job.hasWork(tick))
  }

  /** Runs the jobs of `tick`. Each is asked only when its turn comes, because an earlier job may give it work. */
  run(tick: number): void {
    for (const job of this.#jobs) {
      if (tick % job.everyTicks !== 0) continue
      if (job.isOpportunistic || job.hasWork(tick)) job.run(tick)
    }
  }
}
