import { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { type Load, type Measurement, measureWarmLoad } from '../load.js'
import { cpuSeconds } from '../process-stats.js'
import type { CpuQuota } from './cpu-quota.js'

export interface ScaleOptions {
  readonly quota: CpuQuota
  /** The numbers of nodes or hosts, in ascending order. */
  readonly sizes: readonly number[]
  readonly callersPerProcess: number
  readonly warmUpCallsPerProcess: number
  readonly rounds: number
  readonly seconds: number
}

/** The throughput of some nodes or hosts under a quota. */
export interface Throughput extends Omit<Measurement, 'perSecond'> {
  readonly size: number
  readonly callers: number
  readonly perSecondByRound: readonly number[]
  /** The CPU time of each node or host, and of the callers' process, in percent of a core. */
  readonly cpuPercents: readonly number[]
  readonly callersCpuPercent: number
}

/**
 * The load grows with the size. But more callers also make larger batches, which are cheaper at any size. To tell the
 * two effects apart, the smallest size also gets the load of the largest.
 */
export function callerCounts(size: number, { sizes, callersPerProcess }: ScaleOptions): number[] {
  const loadSizes = size === sizes[0] ? new Set([size, sizes.at(-1)!]) : [size]
  return [...loadSizes].map((each) => each * callersPerProcess)
}

/** Runs `body` in a scope that closes when it ends, or with `parent` if the benchmark is interrupted. */
export async function withScope<T>(parent: Scope, body: (scope: Scope) => Promise<T>): Promise<T> {
  const scope = new Scope()
  parent.defer('a measurement', () => scope.close())
  try {
    return await body(scope)
  } finally {
    await scope.close()
  }
}

/** Measures a closed-loop load while each of the processes has a quota. The first round is discarded. */
export function saturate(
  { pids, load }: { pids: readonly number[]; load: Load },
  options: ScaleOptions,
  parent: Scope,
): Promise<Throughput> {
  return withScope(parent, async (scope) => {
    for (const pid of pids) options.quota.apply(pid, scope)
    await measureWarmLoad(load, options.seconds)
    const meters = pids.map(startCpuMeter)
    const callersMeter = startCpuMeter(process.pid)
    return {
      size: pids.length,
      callers: load.concurrency,
      ...(await measureRounds(load, options)),
      cpuPercents: meters.map((read) => read()),
      callersCpuPercent: callersMeter(),
    }
  })
}

/** The rounds are slices of one load, because in a pause the processes would catch up on their background work. */
async function measureRounds(load: Load, { rounds, seconds }: ScaleOptions) {
  const counts = new Array<number>(rounds).fill(0)
  const startMs = performance.now()
  const call = async (n: number): Promise<void> => {
    await load.call(n)
    const round = Math.floor((performance.now() - startMs) / (1_000 * seconds))
    if (round < rounds) counts[round]!++
  }
  const { p50Ms, p99Ms } = await measureWarmLoad({ concurrency: load.concurrency, call }, rounds * seconds)
  return { perSecondByRound: counts.map((count) => Math.round(count / seconds)), p50Ms, p99Ms }
}

/** Returns a function that tells how much of a core the process has used since this call, in percent. */
function startCpuMeter(pid: number): () => number {
  const startMs = performance.now()
  const startCpuSeconds = cpuSeconds(pid)
  return () => {
    const share = (1_000 * (cpuSeconds(pid) - startCpuSeconds)) / (performance.now() - startMs)
    return Number((100 * share).toFixed(1))
  }
}
