import { build, type Histogram } from 'hdr-histogram-js'

export interface KeyValue {
  put(key: string, value: Uint8Array): PromiseLike<unknown>
  get(key: string): PromiseLike<unknown>
}

export interface Measured {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

export const KEY_COUNT = 20_000
export const VALUE = new Uint8Array(256).fill(7)
/** 16 bytes. */
export const keyAt = (n: number): string => `key${String(n % KEY_COUNT).padStart(13, '0')}`

export interface Load {
  readonly callers: number
  /** Gets a number from which it chooses its key. If it resolves with false it is repeated, and counts as one call. */
  call(n: number): PromiseLike<unknown>
}

export function measure(
  client: KeyValue,
  { op, callers, seconds }: { op: 'put' | 'get'; callers: number; seconds: number },
): Promise<Measured> {
  const call = op === 'put' ? (n: number) => client.put(keyAt(n), VALUE) : (n: number) => client.get(keyAt(n))
  return measureLoad({ callers, call }, seconds)
}

/** Runs a loop for each caller in this process, each with one call in flight. */
export async function measureLoad({ callers, call }: Load, forSeconds: number): Promise<Measured> {
  const histogram = build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60_000_000,
    numberOfSignificantValueDigits: 3,
  })
  await drive(call, { callers, seconds: WARM_UP_SECONDS }, null)
  const { calls, seconds } = await drive(call, { callers, seconds: forSeconds }, histogram)
  const at = (percentile: number): number => Math.round(histogram.getValueAtPercentile(percentile) / 10) / 100
  return { perSecond: Math.round(calls / seconds), p50Ms: at(50), p99Ms: at(99) }
}

/** Before each row: code that has just run with many callers at once is not optimized for one. */
const WARM_UP_SECONDS = 2
/** Of calls that were never made before, without the first hundred. */
const FIRST_FROM = 100
const FIRST_TO = 1_100

/** One caller of a system that has just been started. */
export async function measureFirst(client: KeyValue): Promise<Measured> {
  const times: number[] = []
  for (let at = 0; at < FIRST_TO; at++) {
    const began = performance.now()
    await client.put(keyAt(at * 7_919), VALUE)
    if (at >= FIRST_FROM) times.push(performance.now() - began)
  }
  const seconds = times.reduce((sum, time) => sum + time, 0) / 1_000
  times.sort((a, b) => a - b)
  const at = (share: number): number => Math.round(times[Math.floor(times.length * share)]! * 100) / 100
  return { perSecond: Math.round(times.length / seconds), p50Ms: at(0.5), p99Ms: at(0.99) }
}

async function drive(
  call: Load['call'],
  load: { callers: number; seconds: number },
  histogram: Histogram | null,
): Promise<{ calls: number; seconds: number }> {
  const begin = performance.now()
  const until = begin + load.seconds * 1_000
  let calls = 0
  let next = 0
  const caller = async (): Promise<void> => {
    for (let now = performance.now(); now < until; ) {
      const n = next++ * 7_919
      while ((await call(n)) === false) if (performance.now() >= until) return
      const after = performance.now()
      histogram?.recordValue(Math.max(1, Math.round((after - now) * 1_000)))
      calls++
      now = after
    }
  }
  await Promise.all(Array.from({ length: load.callers }, caller))
  return { calls, seconds: (performance.now() - begin) / 1_000 }
}

/** Writes every key, so that all gets find a value. */
export function fill(client: KeyValue): Promise<void> {
  return forEachNumber(KEY_COUNT, (n) => client.put(keyAt(n), VALUE))
}

/** Makes a call for each number below `count`, many at a time. */
export async function forEachNumber(count: number, call: Load['call']): Promise<void> {
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < count) await call(next++)
  }
  await Promise.all(Array.from({ length: 256 }, caller))
}
