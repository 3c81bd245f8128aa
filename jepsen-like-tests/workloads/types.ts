import type { Holdfast } from '../../src/client/index.js'
import type { HistoryLog } from '../clients/history.js'

export interface WorkloadContext {
  /** The history of all clients of the run. */
  readonly history: HistoryLog
  /** The only source of random numbers. */
  readonly random: () => number
  /** The connection for the n-th caller. Several callers share one, like the tasks of an application. */
  readonly connection: (caller: number) => Holdfast
  /** Proportion of writes that their caller abandons directly after they were sent, so their outcome is unknown, 0 to 1. */
  readonly hangUps: number
  /** Of each call. Default: 3,000. */
  readonly deadlineMs?: number
}

/** An error in the data, with the lines of the history that show it. */
export interface Finding {
  readonly what: string
  /** Positions in the history. */
  readonly operations: readonly number[]
}

/** A workload whose clients are running. */
export interface RunningWorkload {
  /** Stops the clients; resolves when none has a call in progress. Rejects with a client's error. */
  stop(): Promise<void>
  /** Reads the final data, when the cluster has recovered and nobody writes any more, and returns what is wrong with it. */
  check(db: Holdfast): Promise<Finding[]>
  /** What must still happen before the workload may be stopped; null: nothing. Checked when all faults have ended. */
  lack?(): string | null
}

/** The calls that clients make, and the conditions that their results must meet. */
export interface Workload {
  /** The name on the command line, which is also the prefix of the keys. */
  readonly name: string
  /** One line for `--list`. */
  readonly about: string
  /** Keys at which ranges are split before the workload starts. */
  readonly splitAt: readonly string[]
  /** Returns a key at which a range may be split while the workload runs. */
  splitKey(random: () => number): string
  /** Writes the initial data and starts the clients. */
  start(context: WorkloadContext): Promise<RunningWorkload>
}
