import type { Holdfast } from '../../src/client/index.js'
import type { Scope } from '../runner/command.js'
import type { Network } from '../network/types.js'
import type { NodePlace, NodeProcess, ProcessCluster } from '../cluster/processes.js'

/** The part of the system that a nemesis affects. Two nemeses of the same family are never active at the same time. */
export const families = ['processes', 'network', 'clocks', 'disks', 'ranges'] as const
export type Family = (typeof families)[number]

/** The cluster before its start. A nemesis can change how it will be started, so that its fault is possible later. */
export interface ClusterPlan {
  /** Cleaned up when the run ends. */
  readonly scope: Scope
  /** For files of nemeses and disks; removed when the run ends. */
  readonly directory: string
  /** Node 1 is the first. */
  readonly nodes: readonly NodePlan[]
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
}

/** How a node will be started. */
export interface NodePlan extends NodePlace {
  readonly number: number
  /** Its listen address for clients. */
  readonly listen: string
  /** The directory for its data. A nemesis that needs a separate disk changes this. */
  dataFolder: string
  /** The address that the node announces to clients. */
  advertise: string
  readonly env: Record<string, string>
  readonly flags: string[]
}

/** The running cluster that a nemesis affects. */
export interface NemesisContext {
  readonly cluster: ProcessCluster
  /** A connection for the nemeses, with short deadlines. */
  readonly db: Holdfast
  readonly network: Network
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
  /** A key for a split that does not separate the keys of any workload's batches. */
  readonly splitKey: () => string
  /**
   * Call this with the error of a failed call on `db`. Throws errors that did not come from Holdfast; INTERNAL is
   * reported as a finding.
   */
  readonly failed: (error: unknown) => void
}

/** An active fault. */
export interface Strike {
  /** What was done to which node, for people: `kill -9 of node 2 (leader)`. */
  readonly what: string
  /**
   * From now on these nodes may end with such a last error, as part of the fault. A supervisor restarts them, after
   * `heal` at the latest. Default: none may end.
   */
  readonly mayEnd?: { readonly nodes: readonly NodeProcess[]; readonly saying: RegExp }
  /** Ends the fault. Afterwards every node is running without restrictions. Called once. */
  heal(): Promise<void>
}

/** A kind of fault that affects a cluster for some time. */
export interface Nemesis {
  /** The name on the command line. */
  readonly name: string
  /** One line for `--list`. */
  readonly about: string
  readonly family: Family
  /** The fault needs a network that can affect single packets, or one with proxies between nodes. Default: either. */
  readonly medium?: 'packets' | 'proxies'
  /** The kind of disk that it gives each node; a run can have only one kind. Default: none. */
  readonly disk?: 'power' | 'losing'
  /** Minimum number of nodes. Default: 3. */
  readonly nodesMin?: number
  /**
   * Why the fault is impossible on this machine or in this network; null if it is possible. Checked before the cluster
   * is started.
   */
  whyNot(network: Network): Promise<string | null>
  /** Changes how the nodes will be started. */
  prepare?(plan: ClusterPlan): Promise<void>
  /** Causes the fault. null: it is not possible now, for instance without a leader, and nothing was done. */
  strike(context: NemesisContext): Promise<Strike | null>
}
