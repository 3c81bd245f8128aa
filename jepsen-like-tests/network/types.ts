import type { Scope } from '../runner/command.js'
import type { NodePlace, NodeProcess } from '../cluster/processes.js'

/** The number of a node, from 1, or all clients. */
export type Host = number | 'clients'

/** Data sent `from` one host `to` the other is lost. */
export interface Block {
  readonly from: Host
  readonly to: Host
}

/** The present faults of the network. Replaces the former ones; `noFaults` has none. */
export interface NetworkFaults {
  readonly blocks: readonly Block[]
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
  /** Cleans up whatever the network consists of. */
  readonly scope: Scope
  readonly nodes: number
  /** The only source of random numbers, in [0, 1). */
  readonly random: () => number
}

/** Connects the nodes of a cluster with each other and with clients, and can disturb these connections. */
export interface Network {
  /** A description for people. */
  readonly kind: string
  /** Why hosts can't be cut off; null if they can. */
  readonly noBlocks: string | null
  /** Why single packets can't be lost; null if they can. */
  readonly noLoss: string | null
  /** Why data can't be delayed; null if it can. */
  readonly noDelay: string | null
  /** The addresses of a node, and the prefix of its command line. */
  place(number: number): NodePlace
  /** Called with the node processes when they exist. */
  attach(nodes: readonly NodeProcess[]): void
  impose(faults: NetworkFaults): Promise<void>
}
