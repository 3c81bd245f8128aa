import type { Holdfast } from '../../src/client/index.js'
import type { HistoryRecorder } from '../clients/history.js'

export interface WorkloadContext {
  /** The history of all clients of the run. */
  readonly history: HistoryRecorder
  /** The only source of random numbers. */
  readonly random: () => number
  /** Returns the connection for the n-th client. Several clients share one, as concurrent requests in a service do. */
  readonly connection: (client: number) => Holdfast
  /** The fraction of writes to abort right after sending them, which makes them indeterminate. From 0 to 1. */
  readonly abortRatio: number
  /** The timeout of each call. Default: 3,000. */
  readonly timeoutMs?: number
}

/** A broken guarantee, with the operations that show it. */
export interface Violation {
  readonly description: string
  /** Indexes in the history. */
  readonly operations: readonly number[]
}

/** A workload whose clients are running. */
export interface RunningWorkload {
  /** Stops the clients; resolves when none has a call in progress. Rejects with a client's error. */
  stop(): Promise<void>
  /** Does the final reads, after the cluster has recovered and all writers have stopped, and returns the violations. */
  check(db: Holdfast): Promise<Violation[]>
  /** Returns why the workload must keep running, or null if it may stop. Polled after all faults are healed. */
  whyIncomplete?(): string | null
}

/** The calls that clients make, and the conditions that their results must meet. */
export interface Workload {
  /** The name on the command line, which is also the prefix of the keys. */
  readonly name: string
  /** One line for `--list`. */
  readonly about: string
  /** If true, faults continue until enough of the workload's transactions have committed across ranges. */
  readonly commitsAcrossRanges?: boolean
  /** If true, the nodes keep history for only a few seconds. */
  readonly mergesRanges?: boolean
  /** If true, the workload starts host processes, which need a real cluster. */
  readonly startsHosts?: boolean
  /** Keys at which ranges are split before the workload starts. */
  readonly splitAt: readonly string[]
  /** Returns a key at which a range may be split while the workload runs. */
  splitKey(random: () => number): string
  /** Writes the initial data and starts the clients. */
  start(context: WorkloadContext): Promise<RunningWorkload>
}
