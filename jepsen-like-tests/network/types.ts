import type { NodeAddresses, NodeProcess } from '../cluster/processes.js'
import type { Scope } from '../runner/command.js'

/** The number of a node, from 1, or all clients. */
export type NetworkHost = number | 'clients'

/** Data sent `from` one host `to` the other is lost. */
export interface BlockedLink {
  readonly from: NetworkHost
  readonly to: NetworkHost
}

/** The complete set of active network faults. */
export interface NetworkFaults {
  readonly blocks: readonly BlockedLink[]
  /** Percentage of packets lost at every node. */
  readonly lossPercent: number
  /**
   * Delay of data to and from a node, with up to `jitterMs` added. Each connection and direction has its own delay,
   * which changes over time, so messages on different connections overtake each other.
   */
  readonly delayMs: number
  readonly jitterMs: number
}

export const noFaults: NetworkFaults = { blocks: [], lossPercent: 0, delayMs: 0, jitterMs: 0 }

export interface NetworkOptions {
  /** Receives the network's cleanup actions. */
  readonly scope: Scope
  readonly nodes: number
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
}

/** Connects the nodes of a cluster with each other and with clients, and can disturb these connections. */
export interface Network {
  /** A description for the progress output. */
  readonly description: string
  /** Why hosts can't be cut off; null if they can. */
  readonly whyNoPartitions: string | null
  /** Why single packets can't be lost; null if they can. */
  readonly whyNoPacketLoss: string | null
  /** Why data can't be delayed; null if it can. */
  readonly whyNoDelay: string | null
  /** The addresses of a node, and the prefix of its command line. */
  addresses(number: number): NodeAddresses
  /** Called with the node processes when they exist. */
  attach(nodes: readonly NodeProcess[]): void
  /** Replaces the active faults. Pass `noFaults` to heal the network. */
  setFaults(faults: NetworkFaults): Promise<void>
}
