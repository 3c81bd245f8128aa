import type { Holdfast } from '../../../src/client/index.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const PAUSE_MS_MAX = 5_000
const JOBS_MAX = 2
const CALL = { timeout: 1_000 }

/**
 * A queue with one range per job, whose tail keeps splitting while its head is merged away. So its ranges outlive all
 * their ancestors.
 */
export class SplittingQueue {
  readonly #cluster: SimCluster
  readonly #db: Holdfast
  readonly #random: SeededRandom
  readonly #prefix: string
  #head = 0
  #tail = 0

  constructor(cluster: SimCluster, prefix: string, random: SeededRandom) {
    this.#cluster = cluster
    this.#db = cluster.client()
    this.#random = random
    this.#prefix = prefix
  }

  /** Adds a job after a pause, and removes old ones. It rejects if a call fails, and can then be repeated. */
  async step(): Promise<void> {
    const pauseMs = this.#random.between(0, PAUSE_MS_MAX)
    await new Promise<void>((resolve) => this.#cluster.scheduler.schedule(pauseMs, resolve, true))
    const job = this.#tail++
    await this.#db.cluster.split(this.#keyOf(job), CALL)
    await this.#db.put(this.#keyOf(job), job, CALL)
    await this.#removeUpTo(job - this.#random.below(JOBS_MAX), CALL)
  }

  /** Empties every range that the queue has ever had. */
  async drain(timeout: number): Promise<void> {
    this.#head = 0
    await this.#removeUpTo(this.#tail, { timeout })
  }

  async #removeUpTo(end: number, call: { timeout: number }): Promise<void> {
    for (; this.#head < end; this.#head++) {
      // The job's own put may have failed, and a range that was never written does not merge.
      await this.#db.put(this.#keyOf(this.#head), 'done', call)
      await this.#db.delete(this.#keyOf(this.#head), call)
    }
  }

  #keyOf(job: number): string {
    return this.#prefix + String(job).padStart(4, '0')
  }
}
