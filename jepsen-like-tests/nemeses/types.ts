import type { Holdfast } from '../../src/client/index.js'
import type { NodeAddresses, NodeProcess, ProcessCluster } from '../cluster/processes.js'
import type { Network } from '../network/types.js'
import type { Scope } from '../runner/command.js'

/** The part of the system that a nemesis affects. Two nemeses of the same family are never active at the same time. */
export const families = ['processes', 'network', 'clocks', 'disks', 'ranges'] as const
export type NemesisFamily = (typeof families)[number]

/** The configuration of a cluster that has not started yet. A nemesis can change it to make its fault possible. */
export interface ClusterPlan {
  /** Cleaned up when the run ends. */
  readonly scope: Scope
  /** A scratch directory for nemeses, which is removed when the run ends. */
  readonly directory: string
  /** The nodes in order, starting with node 1. */
  readonly nodes: readonly NodePlan[]
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
}

/** How a node will be started. */
export interface NodePlan extends NodeAddresses {
  readonly number: number
  /** The address on which the node listens for clients. */
  readonly listen: string
  /** The data directory. A nemesis that needs a separate disk changes this. */
  dataFolder: string
  /** The address that the node announces to clients. */
  advertise: string
  readonly env: Record<string, string>
  readonly flags: string[]
}

/** The running cluster that a nemesis affects. */
export interface NemesisContext {
  readonly cluster: ProcessCluster
  /** A client for the nemeses, with a short timeout. */
  readonly db: Holdfast
  readonly network: Network
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
  /** A key for a split that does not separate the keys of any workload's batches. */
  readonly splitKey: () => string
  /**
   * Call this with the error of a failed call on `db`. It reports INTERNAL as a violation, ignores other Holdfast
   * errors, and rethrows anything else.
   */
  readonly onCallError: (error: unknown) => void
}

/** An active fault. */
export interface ActiveFault {
  /** What was done to which node, for example `kill node 2 (leader)`. */
  readonly description: string
  /**
   * Allows these nodes to exit with an error that matches `pattern`, for the rest of the run. The runner restarts them.
   * By default, any exit is a violation.
   */
  readonly mayExit?: { readonly nodes: readonly NodeProcess[]; readonly pattern: RegExp }
  /** Heals the fault. Afterwards every node is running without restrictions. Called once. */
  heal(): Promise<void>
}

/** A fault injector, as in Jepsen. Each nemesis injects one kind of fault, which is healed a few seconds later. */
export interface Nemesis {
  /** The name on the command line. */
  readonly name: string
  /** One line for `--list`. */
  readonly about: string
  readonly family: NemesisFamily
  /** The fault needs a network that can affect single packets, or one with proxies between nodes. Default: either. */
  readonly requiredNetwork?: 'packets' | 'proxies'
  /** The kind of disk that it gives each node; a run can have only one kind. Default: none. */
  readonly disk?: 'power' | 'lossy'
  /** Minimum number of nodes. Default: 3. */
  readonly nodesMin?: number
  /**
   * Returns why this machine or network cannot run the nemesis, or null if it can. Called before the cluster starts.
   */
  whyUnsupported(network: Network): Promise<string | null>
  /** Changes how the nodes will be started. */
  prepare?(plan: ClusterPlan): Promise<void>
  /**
   * Injects the fault. Returns null, having done nothing, if that is not possible now (for example without a leader).
   */
  inject(context: NemesisContext): Promise<ActiveFault | null>
}
