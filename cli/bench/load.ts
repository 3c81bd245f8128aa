import { randomUUID } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import type { ErrorCode, Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'

/** The flags of `holdfast bench`. Durations are in milliseconds, and sizes in bytes. */
export interface LoadOptions {
  readonly op: 'put' | 'get'
  readonly concurrency: number
  /** The load ends after `duration` or after `count` requests, whichever comes first. */
  readonly duration: number
  readonly count?: number
  readonly keys: number
  readonly valueSize: number
  readonly prefix: string
  readonly timeout: number
}

/** The latencies include failed requests, which count as the full timeout even if they failed sooner. */
export interface LoadResult {
  readonly op: 'put' | 'get'
  readonly concurrency: number
  readonly succeeded: number
  readonly failed: number
  readonly errors: Readonly<Partial<Record<ErrorCode, number>>>
  readonly seconds: number
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
}

const CLEANUP_CONCURRENCY = 256

/** A closed-loop load generator: each of `concurrency` workers sends one request at a time, and keys are used in rotation. */
export class LoadGenerator {
  /** Unique to this run, so that no existing key is ever overwritten or deleted. */
  readonly keyPrefix: string
  readonly #db: Holdfast
  readonly #options: LoadOptions
  readonly #value: Uint8Array
  /** The keys with a lower index may exist. A put that failed counts too, because it may have been applied. */
  #keysWritten = 0

  constructor(db: Holdfast, options: LoadOptions) {
    this.keyPrefix = `${options.prefix}${randomUUID().slice(-12)}/`
    this.#db = db
    this.#options = options
    this.#value = new Uint8Array(options.valueSize).fill(0x61)
  }

  /** Generates the load. If `stop` is aborted, it waits for the requests in flight and reports what it has measured. */
  async run(stop: AbortSignal): Promise<LoadResult> {
    const { op, concurrency, duration, count = Number.POSITIVE_INFINITY, keys, timeout } = this.#options
    if (op === 'get') await runWorkers(concurrency, (index) => index < keys && !stop.aborted, this.#put)

    const microseconds = createHistogram()
    const errors: Partial<Record<ErrorCode, number>> = {}
    let [failed, maxMs] = [0, 0]
    const startMs = performance.now()
    const hasMore = (index: number) => index < count && performance.now() < startMs + duration && !stop.aborted
    await runWorkers(concurrency, hasMore, async (index) => {
      const sentMs = performance.now()
      let penaltyMs = 0
      try {
        await (op === 'put' ? this.#put(index % keys) : this.#db.get(this.#key(index % keys)))
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error
        errors[error.code] = (errors[error.code] ?? 0) + 1
        failed += 1
        penaltyMs = timeout
      }
      const latencyMs = Math.max(performance.now() - sentMs, penaltyMs)
      microseconds.record(Math.max(1, Math.round(latencyMs * 1000)))
      maxMs = Math.max(maxMs, latencyMs)
    })

    const seconds = (performance.now() - startMs) / 1000
    const succeeded = microseconds.count - failed
    // The histogram rounds up to the end of a bucket, which may exceed the true maximum.
    const percentile = (percent: number) => Math.min(microseconds.percentile(percent) / 1000, maxMs)
    const latencies = { p50Ms: percentile(50), p99Ms: percentile(99), p999Ms: percentile(99.9), maxMs }
    const perSecond = Math.round(succeeded / Math.max(seconds, 0.001))
    return { op, concurrency, succeeded, failed, errors, seconds, perSecond, ...latencies }
  }

  /** Deletes the keys that `run` has written. */
  cleanUp(): Promise<void> {
    const hasMore = (index: number) => index < this.#keysWritten
    return runWorkers(CLEANUP_CONCURRENCY, hasMore, (index) => this.#db.delete(this.#key(index)))
  }

  readonly #put = (index: number): Promise<unknown> => {
    this.#keysWritten = Math.max(this.#keysWritten, index + 1)
    return this.#db.put(this.#key(index), this.#value, { codec: 'bytes' })
  }

  #key(index: number): string {
    return this.keyPrefix + String(index).padStart(7, '0')
  }
}

/** Calls `work` concurrently with 0, 1, 2… while `hasMore`. After an error it waits for the calls in flight, then throws. */
async function runWorkers(
  concurrency: number,
  hasMore: (index: number) => boolean,
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  const errors: unknown[] = []
  let next = 0
  const worker = async () => {
    while (errors.length === 0 && hasMore(next)) {
      const index = next++
      await work(index)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, () => worker().catch((error) => errors.push(error))))
  if (errors.length > 0) throw errors[0]
}
