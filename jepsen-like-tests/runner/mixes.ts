import type { CoverageThresholds } from './coverage.js'

/** One run of `--ci`, in terms of the command line options. */
export interface Mix {
  readonly workload: string
  readonly nemesis: string
  readonly nodes: number
}

/**
 * The runs of `--ci`, which together include every nemesis and workload. The coverage thresholds apply to the first
 * workload of each.
 */
export const ciMixes: readonly Mix[] = [
  { workload: 'register,set,bank,merge', nemesis: 'kill,powercut,torn,split,transfer', nodes: 3 },
  { workload: 'register,append,list-append', nemesis: 'pause,slow-node,stop-leader,transfer', nodes: 3 },
  { workload: 'register,counter,list-append', nemesis: 'replies,delay,kill-leader,clock,eio', nodes: 3 },
  { workload: 'register,scan,bank,merge', nemesis: 'partition,loss', nodes: 3 },
  {
    workload: 'register,batch,list-append',
    nemesis: 'partition-ring,partition-bridge,pause-minority,kill-minority,split',
    nodes: 5,
  },
  { workload: 'register,long-read,bank', nemesis: 'rolling-restart,disk', nodes: 3 },
  { workload: 'register,entity-index', nemesis: 'kill-leader,pause-minority,transfer', nodes: 3 },
]

export const ciThresholds: CoverageThresholds = {
  faultSeconds: 30,
  ok: 3_000,
  keys: 10,
  okPerKey: 200,
  readRatio: 0.5,
  unknownRatio: 0.05,
  secondsMax: 120,
}

/** Nemeses that a CI machine need not support. */
export const skipsAllowed: ReadonlySet<string> = new Set()

/** Longer than in CI, for effects that take minutes. */
export const soakThresholds: CoverageThresholds = { ...ciThresholds, faultSeconds: 60, secondsMax: 240 }
