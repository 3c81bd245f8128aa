import { type CallOptions, HoldfastError } from '../../src/client/index.js'
import type { TransactionAttempt } from '../clients/history.js'
import type { Violation, WorkloadContext } from './types.js'

const TIMEOUT_MS = 3_000
const SETUP_TIMEOUT_MS = 30_000
/** A transaction takes several requests, so its clients pause longer than others, which they would crowd out. */
export const THINK_MS = { from: 10, to: 90 }

/** What one attempt has read and written so far, by key. */
type Accesses = Pick<TransactionAttempt, 'reads' | 'writes'>

/** One call of the SDK. It must call `begin` at the start of each attempt, and note its accesses in the result. */
type TransactionCall = (options: CallOptions, begin: () => Accesses) => Promise<unknown>

/** Makes the multi-key calls of one workload, and records every attempt in the history. */
export class TransactionClient {
  readonly #workload: string
  readonly #context: WorkloadContext
  /** Where the ranges began before the first call. They never merge, so keys that these separate stay separated. */
  readonly #boundaries: readonly string[]
  #latestCallMs = 0

  private constructor(workload: string, context: WorkloadContext, boundaries: readonly string[]) {
    this.#workload = workload
    this.#context = context
    this.#boundaries = boundaries
  }

  static async create(workload: string, context: WorkloadContext): Promise<TransactionClient> {
    const ranges = await context.connection(0).cluster.ranges({ timeout: SETUP_TIMEOUT_MS })
    const boundaries = ranges.map(({ start }) => start).filter((start) => typeof start === 'string')
    return new TransactionClient(workload, context, boundaries)
  }

  get attempts(): readonly TransactionAttempt[] {
    return this.#context.history.transactions.filter(({ workload }) => workload === this.#workload)
  }

  /** A workload that never committed across ranges has not tested two-phase commit, and must not pass. */
  checkCoverage(): Violation[] {
    if (this.#context.history.counts(this.#workload).crossRange > 0) return []
    return [{ description: `${this.#workload}: no transaction committed across ranges`, operations: [] }]
  }

  async call(name: string, call: TransactionCall): Promise<void> {
    const { history } = this.#context
    const attempts: (Accesses & { invoke: number })[] = []
    // The first attempt counts from the call, since a snapshot chooses its version before its callback runs.
    const calledAt = history.now()
    const begin = (): Accesses => {
      attempts.push({ invoke: attempts.length === 0 ? calledAt : history.now(), reads: {}, writes: {} })
      return attempts.at(-1)!
    }
    const status = await this.#statusOf((options) => call(options, begin))
    for (const [index, attempt] of attempts.entries()) {
      const retry = attempts[index + 1]
      const ranges = Object.keys(attempt.writes).map((key) => this.#boundaries.filter((start) => start <= key).length)
      history.addTransaction({
        workload: this.#workload,
        name,
        status: retry === undefined ? status : 'fail',
        // This is a copy, because a callback may still be running after its call has failed.
        ...structuredClone(attempt),
        complete: retry?.invoke ?? history.now(),
        rangesWritten: new Set(ranges).size,
      })
    }
  }

  async #statusOf(call: (options: CallOptions) => Promise<unknown>): Promise<TransactionAttempt['status']> {
    const { history, random, abortRatio, timeoutMs = TIMEOUT_MS } = this.#context
    const startMs = performance.now()
    const abort = new AbortController()
    // Scaling the delay lets the abort hit any step of the commit, however fast the machine is.
    const timer = random() < abortRatio ? setTimeout(() => abort.abort(), random() * this.#latestCallMs) : undefined
    try {
      await call({ timeout: timeoutMs, signal: abort.signal })
      this.#latestCallMs = performance.now() - startMs
      return 'ok'
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code === 'INVALID_ARGUMENT') throw error
      history.countError(error.code)
      return error.mayHaveBeenApplied ? 'info' : 'fail'
    } finally {
      clearTimeout(timer)
    }
  }
}
