import { createHistogram } from 'node:perf_hooks'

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

export interface WarmMeasurement extends Measurement {
  /** The rate at the beginning of the warm-up. */
  readonly coldPerSecond: number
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

/** How long a load lasts: for a time, or for a number of calls. A retry counts as a call. */
export type Extent = { readonly seconds: number } | { readonly calls: number }

/**
 * V8 optimizes code once it has run often enough, so a warm-up is a number of calls. One that lasted for a time would
 * leave a slow machine measuring cold code.
 */
export const WARM_UP_CALLS = { store: 20_000, commands: 10_000, runs: 5_000 }
/** The cold figure is that of this share of a warm-up. */
const COLD_SHARE = 1 / 5
/** A lone caller would take minutes. It follows a heavier load, and needs only this share for the paths that differ. */
const LONE_CALLER_SHARE = 1 / 20

/** Makes `calls` calls with `measure`, and returns its result for the first of them: the cold figure. */
export async function warmUpWith<Result>(
  measure: (extent: { readonly calls: number }) => Promise<Result>,
  { calls, concurrency }: { calls: number; concurrency?: number },
): Promise<Result> {
  const total = concurrency === 1 ? calls * LONE_CALLER_SHARE : calls
  const cold = await measure({ calls: Math.ceil(total * COLD_SHARE) })
  await measure({ calls: Math.ceil(total * (1 - COLD_SHARE)) })
  return cold
}

/** Like `warmUpWith`, for a load of this process. */
export function warmUp(load: Load, calls: number): Promise<Measurement> {
  return warmUpWith((extent) => measureFor(load, extent), { calls, concurrency: load.concurrency })
}

/** Warms up, and then measures. Each load needs that, because V8 optimizes different code at different concurrencies. */
export async function measureLoad(
  load: Load,
  { warmUpCalls, seconds }: { warmUpCalls: number; seconds: number },
): Promise<WarmMeasurement> {
  const cold = await warmUp(load, warmUpCalls)
  return { ...(await measureFor(load, { seconds })), coldPerSecond: cold.perSecond }
}

/** Like `measureLoad`, for a system that has run this load before. */
export function measureWarmLoad(load: Load, seconds: number): Promise<Measurement> {
  return measureFor(load, { seconds })
}

const COLD_START_SECONDS = 10

/** Measures the first ten seconds of sequential puts on a system that has just started. */
export function measureColdStart(client: KeyValueClient): Promise<Measurement> {
  return measureFor({ concurrency: 1, call: callOf(client, 'put') }, { seconds: COLD_START_SECONDS })
}

/** Measures a closed-loop load: each worker starts its next operation when the previous one finishes. */
export async function measureFor({ concurrency, call }: Load, extent: Extent): Promise<Measurement> {
  const histogram = createHistogram()
  const startMs = performance.now()
  let calls = 0
  let operations = 0
  let next = 0
  const hasEnded = () =>
    'calls' in extent ? calls >= extent.calls : performance.now() >= startMs + 1_000 * extent.seconds
  const attempt = (n: number) => {
    calls++
    return call(n)
  }
  const worker = async (): Promise<void> => {
    while (!hasEnded()) {
      const n = next++ * KEY_STRIDE
      const calledMs = performance.now()
      while ((await attempt(n)) === false) if (hasEnded()) return
      histogram.record(Math.max(1, Math.round((performance.now() - calledMs) * 1_000)))
      operations++
    }
  }
  await Promise.all(Array.from({ length: concurrency }, worker))
  const seconds = (performance.now() - startMs) / 1_000
  const percentileMs = (percentile: number): number => Math.round(histogram.percentile(percentile) / 10) / 100
  return { perSecond: Math.round(operations / seconds), p50Ms: percentileMs(50), p99Ms: percentileMs(99) }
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
