import { setTimeout as sleep } from 'node:timers/promises'
import { RUNS_MAX, receiptOf, SLOTS, sleeping } from '../apps/backlog.js'
import type { Deployment } from './deployment.js'

const CONCURRENCY = 200
/** First turns are held up for this last share of the time in which runs are started. */
const HELD_UP_SHARE = 1 / 4
/** The curve has at most this many intervals. */
const INTERVALS = 12
const INTERVAL_SECONDS = [1, 2, 5, 10, 20, 30, 60, 120, 180, 300, 600, 1_200, 3_600]
/** The drain fails if no run has begun or finished for this long. */
const STALL_MS = 150_000
const FIRST_SAMPLE_EARLY_MS = 400
const CHECKED_RUNS = 1_000

interface Settings {
  /** For how long runs are started. They all fall due at the end of this time. */
  readonly startsMs: number
  readonly text: string
}

interface Sample {
  /** Since the runs fell due. */
  readonly seconds: number
  readonly begun: number
  readonly finished: number
}

/**
 * Starts runs as fast as one host accepts them, lets all fall due at once, and prints how the host works them off.
 *
 * Whether starts outrun first turns depends on the machine. So toward the end, some runs take all slots of the workflow
 * function, and keep them until they are due. The runs that are started after those have not begun by then.
 */
export class FallingDue {
  readonly violations: string[] = []
  readonly #deployment: Deployment
  readonly #text: string
  readonly #dueMs: number
  readonly #heldUpFromMs: number
  #started = 0
  #freeSlots = SLOTS

  constructor(deployment: Deployment, { startsMs, text }: Settings) {
    this.#deployment = deployment
    this.#text = text
    this.#dueMs = deployment.app.nowMs() + startsMs
    this.#heldUpFromMs = this.#dueMs - HELD_UP_SHARE * startsMs
  }

  async run(): Promise<void> {
    const starts = Promise.all(Array.from({ length: CONCURRENCY }, () => this.#startUntilDue()))
    // The host is about to be busy, so the first sample is taken just before the runs fall due.
    const atDue = sleep(this.#dueMs - this.#deployment.app.nowMs() - FIRST_SAMPLE_EARLY_MS).then(() => this.#sample())
    const [first] = await Promise.all([atDue, starts])
    const samples = await this.#drain({ ...first, seconds: 0 })
    this.#printCurve(samples)
    if (this.#started - first.begun <= SLOTS)
      this.violations.push('hardly any first turns were queued when the runs fell due; raise --due-seconds')
    if ((await this.#deployment.countEndedHosts()) > 0) this.violations.push('the host has died')
    await this.#checkResults()
  }

  async #startUntilDue(): Promise<void> {
    const { app } = this.#deployment
    while (app.nowMs() < this.#dueMs && this.#started < RUNS_MAX) {
      const number = this.#started++
      const keepsSlot = this.#freeSlots > 0 && app.nowMs() >= this.#heldUpFromMs
      if (keepsSlot) this.#freeSlots--
      const order = { number, text: this.#text, recoveryFile: '', dueMs: this.#dueMs, keepsSlot }
      await app.start(sleeping, order, { id: String(number) })
    }
    await sleep(Math.max(0, this.#dueMs - app.nowMs()))
  }

  /** Takes a sample each second, until all runs have finished. */
  async #drain(first: Sample): Promise<Sample[]> {
    let last = first
    let progressSeconds = last.seconds
    const samples = [last]
    while (last.finished < this.#started) {
      await sleep(1_000 - ((this.#deployment.app.nowMs() - this.#dueMs) % 1_000))
      const next = await this.#sample()
      if (next.begun > last.begun || next.finished > last.finished) progressSeconds = next.seconds
      samples.push(next)
      last = next
      if (1_000 * (last.seconds - progressSeconds) <= STALL_MS) continue
      this.#printCurve(samples)
      throw new Error(`the drain has stalled with ${this.#started - last.finished} open runs`)
    }
    return samples
  }

  async #sample(): Promise<Sample> {
    const { app } = this.#deployment
    const [begun, { completed }] = await Promise.all([
      this.#countBegun(),
      app.listRuns({ workflow: sleeping }).counts(),
    ])
    return { seconds: (app.nowMs() - this.#dueMs) / 1_000, begun, finished: completed }
  }

  /** A busy host may refuse the request, so this retries until it answers. */
  async #countBegun(): Promise<number> {
    for (;;) {
      const response = await fetch(`${this.#deployment.url}/begun`).catch(() => null)
      if (response?.ok) return (await response.json()) as number
      await sleep(200)
    }
  }

  /** Prints Markdown, for the performance page. */
  #printCurve(samples: readonly Sample[]): void {
    const last = samples.at(-1)!
    const step = INTERVAL_SECONDS.find((seconds) => last.seconds <= INTERVALS * seconds) ?? last.seconds / INTERVALS
    const intervalOf = ({ seconds }: Sample) => Math.floor(seconds / step)
    const rows = samples.filter(
      (each, at) => at === 0 || each === last || intervalOf(each) > intervalOf(samples[at - 1]!),
    )
    const unbegun = this.#started - samples[0]!.begun
    const first = samples.find(({ finished }) => finished > 0)
    console.log(`Of ${format(this.#started)} runs, ${format(unbegun)} had not begun when all fell due.`)
    if (first !== undefined) console.log(`The first had finished after ${format(first.seconds)} s.`)
    console.log('\n| Seconds since the runs fell due | Begun | Finished |\n|--:|--:|--:|')
    for (const { seconds, begun, finished } of rows)
      console.log(`| ${[seconds, begun, finished].map(format).join(' | ')} |`)
    console.log()
  }

  async #checkResults(): Promise<void> {
    const step = Math.ceil(this.#started / CHECKED_RUNS)
    let checked = 0
    for (let number = 0; number < this.#started; number += step) {
      const result = await this.#deployment.app.getRun(sleeping, String(number)).result({ timeout: '1m' })
      if (result !== receiptOf({ number, text: this.#text }))
        this.violations.push(`run ${number} has the result ${result}`)
      checked++
    }
    console.log(`checked the results of ${checked} runs`)
  }
}

function format(figure: number): string {
  return Math.round(figure).toLocaleString('en-US')
}
