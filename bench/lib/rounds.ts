import { type Load, type Measurement, measureWarmLoad } from './load.js'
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
  sample(options: RoundOptions): Promise<Sample>
}

export interface Sample extends Measurement {
  /** CPU time per operation, of the process that generates the load and of all servers together. */
  readonly clientCpuUs: number
  readonly serverCpuUs: number
}

/** The medians over all rounds. */
export interface WorkloadResult extends Sample {
  readonly name: string
  /** The rate divided by that of the reference in the same round. */
  readonly ratio: { readonly to: string; readonly median: number; readonly min: number; readonly max: number } | null
}

export interface RoundOptions {
  readonly concurrency: number
  readonly rounds: number
  readonly seconds: number
}

/** The warm-up lasts as long as this many rounds. */
export const WARM_UP_ROUNDS = 2

/** Measures the workloads in alternating rounds. */
export async function measureInRounds(
  workloads: readonly (Workload | RemoteWorkload)[],
  options: RoundOptions,
): Promise<WorkloadResult[]> {
  const samples = await alternate(workloads, { rounds: options.rounds, warmUpRounds: WARM_UP_ROUNDS }, (workload) =>
    'sample' in workload ? workload.sample(options) : takeSample(workload, options),
  )
  return workloads.map((workload) => summarize(workload, samples))
}

/**
 * Measures the subjects in turn, so that a change in the machine's speed affects them alike. Every other round runs
 * backwards, so that background work such as compaction does not always burden the same successor.
 */
export async function alternate<Subject, Result>(
  subjects: readonly Subject[],
  { rounds, warmUpRounds }: { rounds: number; warmUpRounds: number },
  measure: (subject: Subject) => Promise<Result>,
): Promise<Map<Subject, Result[]>> {
  const results = new Map<Subject, Result[]>(subjects.map((subject) => [subject, []]))
  for (let round = 1 - warmUpRounds; round <= rounds; round++) {
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const result = await measure(subject)
      if (round >= 1) results.get(subject)!.push(result)
    }
    if (round >= 1) process.stderr.write(`round ${round} of ${rounds} done\n`)
  }
  return results
}

export async function takeSample(
  { call, serverPids }: Omit<Workload, 'name'>,
  { concurrency, seconds }: RoundOptions,
): Promise<Sample> {
  let calls = 0
  const countedCall: Load['call'] = (n) => {
    calls++
    return call(n)
  }
  const serversBefore = cpuSecondsWithChildren(serverPids)
  const clientBefore = process.cpuUsage()
  const measurement = await measureWarmLoad({ concurrency, call: countedCall }, seconds)
  const { user, system } = process.cpuUsage(clientBefore)
  const serversUs = (cpuSecondsWithChildren(serverPids) - serversBefore) * 1e6
  return { ...measurement, clientCpuUs: (user + system) / calls, serverCpuUs: serversUs / calls }
}

function summarize(workload: Compared, samples: ReadonlyMap<Compared, readonly Sample[]>): WorkloadResult {
  const own = samples.get(workload)!
  const medianOf = (field: keyof Sample): number => median(own.map((sample) => sample[field]))
  const ratioTo = (reference: Compared): WorkloadResult['ratio'] => {
    const ratios = samples.get(reference)!.map(({ perSecond }, round) => own[round]!.perSecond / perSecond)
    return { to: reference.name, median: median(ratios), min: Math.min(...ratios), max: Math.max(...ratios) }
  }
  return {
    name: workload.name,
    perSecond: medianOf('perSecond'),
    p50Ms: medianOf('p50Ms'),
    p99Ms: medianOf('p99Ms'),
    clientCpuUs: medianOf('clientCpuUs'),
    serverCpuUs: medianOf('serverCpuUs'),
    ratio: workload.reference === undefined ? null : ratioTo(workload.reference),
  }
}
