import { type Extent, type Load, type Measurement, measureFor, warmUpWith } from './load.js'
import { cpuSecondsWithChildren } from './process-stats.js'
import { median } from './report.js'

/** One kind of operation on one running system. */
interface Compared {
  readonly name: string
  /** The workload with whose rate this one is compared. */
  readonly reference?: Compared | undefined
}

/** A workload whose load this process generates. */
export interface Workload extends Compared, Pick<Load, 'call'> {
  readonly serverPids: readonly number[]
}

/** A workload whose load another process generates. */
export interface RemoteWorkload extends Compared {
  sample(options: SampleOptions): Promise<Sample>
}

export interface Sample extends Measurement {
  /** CPU time per operation, of the process that generates the load and of all servers together. */
  readonly clientCpuUs: number
  readonly serverCpuUs: number
}

/** A figure divided by that of the reference in the same round. */
export interface Ratio {
  readonly to: string
  readonly median: number
  readonly min: number
  readonly max: number
}

/** The medians over all rounds. */
export interface WorkloadResult extends Sample {
  readonly name: string
  /** The beginning of the warm-up. */
  readonly cold: Sample
  /** The ratios of the rate, and of the CPU time of all processes. */
  readonly ratio: Ratio | null
  readonly cpuRatio: Ratio | null
}

export type SampleOptions = Extent & { readonly concurrency: number }

export interface RoundOptions {
  readonly concurrency: number
  readonly warmUpCalls: number
  readonly rounds: number
  readonly seconds: number
}

/** Warms up each workload, and then measures them in alternating rounds. */
export async function measureInRounds(
  workloads: readonly (Workload | RemoteWorkload)[],
  { concurrency, warmUpCalls, rounds, seconds }: RoundOptions,
): Promise<WorkloadResult[]> {
  const sample = (workload: Workload | RemoteWorkload, extent: Extent) =>
    'sample' in workload
      ? workload.sample({ ...extent, concurrency })
      : takeSample(workload, { ...extent, concurrency })
  const cold: Sample[] = []
  for (const workload of workloads)
    cold.push(await warmUpWith((extent) => sample(workload, extent), { calls: warmUpCalls, concurrency }))
  const samples = await alternate(workloads, rounds, (workload) => sample(workload, { seconds }))
  return workloads.map((workload, index) => ({ ...summarize(workload, samples), cold: cold[index]! }))
}

/**
 * Measures the subjects in turn, so that a change in the machine's speed affects them alike. Every other round runs
 * backwards, so that background work such as compaction does not always burden the same successor.
 */
export async function alternate<Subject, Result>(
  subjects: readonly Subject[],
  rounds: number,
  measure: (subject: Subject) => Promise<Result>,
): Promise<Map<Subject, Result[]>> {
  const results = new Map<Subject, Result[]>(subjects.map((subject) => [subject, []]))
  for (let round = 1; round <= rounds; round++) {
    for (const subject of round % 2 === 1 ? subjects : subjects.toReversed())
      results.get(subject)!.push(await measure(subject))
    process.stderr.write(`round ${round} of ${rounds} done\n`)
  }
  return results
}

export async function takeSample(
  { call, serverPids }: Omit<Workload, 'name'>,
  options: SampleOptions,
): Promise<Sample> {
  let calls = 0
  const countedCall: Load['call'] = (n) => {
    calls++
    return call(n)
  }
  const serversBefore = cpuSecondsWithChildren(serverPids)
  const clientBefore = process.cpuUsage()
  const measurement = await measureFor({ concurrency: options.concurrency, call: countedCall }, options)
  const { user, system } = process.cpuUsage(clientBefore)
  const serversUs = (cpuSecondsWithChildren(serverPids) - serversBefore) * 1e6
  return { ...measurement, clientCpuUs: (user + system) / calls, serverCpuUs: serversUs / calls }
}

function summarize(
  workload: Compared,
  samples: ReadonlyMap<Compared, readonly Sample[]>,
): Omit<WorkloadResult, 'cold'> {
  const own = samples.get(workload)!
  const medianOf = (field: keyof Sample): number => median(own.map((sample) => sample[field]))
  const ratioOf = (figure: (sample: Sample) => number): Ratio | null => {
    const { reference } = workload
    if (reference === undefined) return null
    const ratios = samples.get(reference)!.map((other, round) => figure(own[round]!) / figure(other))
    return { to: reference.name, median: median(ratios), min: Math.min(...ratios), max: Math.max(...ratios) }
  }
  return {
    name: workload.name,
    perSecond: medianOf('perSecond'),
    p50Ms: medianOf('p50Ms'),
    p99Ms: medianOf('p99Ms'),
    clientCpuUs: medianOf('clientCpuUs'),
    serverCpuUs: medianOf('serverCpuUs'),
    ratio: ratioOf(({ perSecond }) => perSecond),
    cpuRatio: ratioOf(({ clientCpuUs, serverCpuUs }) => clientCpuUs + serverCpuUs),
  }
}

export function formatRatio(ratio: Ratio): string {
  return `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)} to ${ratio.max.toFixed(2)})`
}
