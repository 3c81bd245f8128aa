import type { HistoryRecorder } from '../clients/history.js'
import type { Nemesis } from '../nemeses/types.js'
import type { Network, NetworkOptions } from '../network/types.js'
import type { Violation, Workload } from '../workloads/types.js'
import type { CoverageThresholds } from './coverage.js'
import type { NemesisScheduler } from './scheduler.js'
import type { SkippedNemesis } from './usable.js'

export interface RunOptions {
  readonly name: string
  readonly workloads: readonly Workload[]
  /** Nemeses that this machine cannot run are skipped. */
  readonly nemeses: readonly Nemesis[]
  readonly seed: number
  readonly nodes: number
  /** The directory for the results. */
  readonly out: string
  readonly thresholds: CoverageThresholds
  /** Receives progress messages. */
  readonly log?: (line: string) => void
  readonly createNetwork: (options: NetworkOptions, nemeses: readonly Nemesis[]) => Promise<Network>
}

export interface RunResult {
  readonly name: string
  readonly verdict: 'ok' | 'violated' | 'undecided'
  readonly violations: readonly Violation[]
  /** The reasons why the run is inconclusive, such as too few operations. */
  readonly undecided: readonly string[]
  readonly skipped: readonly SkippedNemesis[]
  readonly history: HistoryRecorder
  readonly scheduler: NemesisScheduler
  readonly seconds: number
}
