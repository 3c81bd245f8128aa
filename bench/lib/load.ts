import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'

export interface KeyValueClient {
  put(key: string, value: Uint8Array): PromiseLike<unknown>
  get(key: string): PromiseLike<unknown>
  /** A get that the leader answers by itself while it holds a lease. */
  leaseGet?(key: string): PromiseLike<unknown>
}

export interface Measurement {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

export const KEY_COUNT = 20_000
/** Stepping by a prime scatters consecutive operations over all keys. */
export const KEY_STRIDE = 7_919
export const VALUE = new Uint8Array(256).fill(7)
/** Returns one of KEY_COUNT keys of 16 bytes. */
export const keyAt = (n: number): string => `key${String(n % KEY_COUNT).padStart(13, '0')}`

export interface Load {
  readonly concurrency: number
  /**
   * Performs one operation, on a key derived from `n`. If it resolves to false it is retried, and all attempts count as
   * one operation.
   */
  call(n: number): PromiseLike<unknown>
}

export type Operation = 'put' | 'get' | 'leaseGet'

/** Returns a function that performs the operation on the key with a given number. */
export function callOf(client: KeyValueClient, op: Operation): Load['call'] {
  return op === 'put' ? (n) => client.put(keyAt(n), VALUE) : (n) => client[op]!(keyAt(n))
}

/** Warms up, then measures a closed-loop load: each worker starts its next operation when the previous one finishes. */
export async function measureLoad(load: Load, durationSeconds: number): Promise<Measurement> {
  await runWorkers(load.call, { concurrency: load.concurrency, seconds: WARM_UP_SECONDS }, null)
  return measureWarmLoad(load, durationSeconds)
}

/** Like `measureLoad`, for a system that has run this load before. */
export async function measureWarmLoad({ concurrency, call }: Load, durationSeconds: number): Promise<Measurement> {
  const histogram = createHistogram()
  const { calls, seconds } = await runWorkers(call, { concurrency, seconds: durationSeconds }, histogram)
  const percentileMs = (percentile: number): number => Math.round(histogram.percentile(percentile) / 10) / 100
  return { perSecond: Math.round(calls / seconds), p50Ms: percentileMs(50), p99Ms: percentileMs(99) }
}

/** Every measurement has its own warm-up, because V8 optimizes different code at different concurrencies. */
const WARM_UP_SECONDS = 2
const COLD_START_SECONDS = 10

/** Measures the first ten seconds of sequential puts on a system that has just started. */
export function measureColdStart(client: KeyValueClient): Promise<Measurement> {
  return measureWarmLoad({ concurrency: 1, call: callOf(client, 'put') }, COLD_START_SECONDS)
}

async function runWorkers(
  call: Load['call'],
  load: { concurrency: number; seconds: number },
  histogram: RecordableHistogram | null,
): Promise<{ calls: number; seconds: number }> {
  const startMs = performance.now()
  const endMs = startMs + load.seconds * 1_000
  let calls = 0
  let next = 0
  const worker = async (): Promise<void> => {
    for (let now = performance.now(); now < endMs; ) {
      const n = next++ * KEY_STRIDE
      while ((await call(n)) === false) if (performance.now() >= endMs) return
      const after = performance.now()
      histogram?.record(Math.max(1, Math.round((after - now) * 1_000)))
      calls++
      now = after
    }
  }
  await Promise.all(Array.from({ length: load.concurrency }, worker))
  return { calls, seconds: (performance.now() - startMs) / 1_000 }
}

/** Writes every key, so that all gets find a value. */
export function fill(client: KeyValueClient): Promise<void> {
  return forEachConcurrently(KEY_COUNT, (n) => client.put(keyAt(n), VALUE))
}

/** Calls `call` for each number from 0 to `count` - 1. */
export async function forEachConcurrently(count: number, call: Load['call'], concurrency = 256): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) await call(next++)
  }
  await Promise.all(Array.from({ length: concurrency }, worker))
}
