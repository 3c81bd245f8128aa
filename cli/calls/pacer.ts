/**
 * Makes a job yield to visitors, although a host gives its calls the priority of any other.
 *
 * The job sends a wave of calls, and then rests for as long as the wave took. So it leaves a host alone for half of the
 * time, and slows down when others keep that host busy. Waves shrink once they take long, so that no visitor waits
 * behind much of the job's work.
 */

const WAVE_SIZE = { first: 4, step: 4, max: 128 }
/** A wave may take this much longer than the fastest one, which stands for the latency of the network and the disks. */
const WAVE_WORK_MS = 50
/** A longer wave has waited for a host to start or to fail over, and has not kept one busy. */
const REST_MS_MAX = 2_000

export class Pacer {
  /** The number of calls in the next wave. */
  size = WAVE_SIZE.first
  #fastestMs = Number.POSITIVE_INFINITY

  /** Returns how long to rest after a wave. */
  afterWave({ elapsedMs, isRefused }: { elapsedMs: number; isRefused: boolean }): number {
    if (!isRefused) this.#fastestMs = Math.min(this.#fastestMs, elapsedMs)
    const isSlow = isRefused || elapsedMs > this.#fastestMs + WAVE_WORK_MS
    this.size = isSlow ? Math.ceil(this.size / 2) : Math.min(WAVE_SIZE.max, this.size + WAVE_SIZE.step)
    return isRefused ? REST_MS_MAX : Math.min(elapsedMs, REST_MS_MAX)
  }
}
