import type { Descriptor, NodeInfo } from './descriptor.js'
import type { ClusterId, NodeId } from './ids.js'

/**
 * The initial nodes and ranges of a cluster. Uninitialized nodes agree on one config by single-decree Paxos, and each
 * node that the chosen config lists becomes a member.
 */
export interface BootstrapConfig {
  readonly cluster: ClusterId
  readonly nodes: readonly NodeInfo[]
  readonly ranges: readonly Descriptor[]
  /** How many voters each range should have. The initial ranges have fewer if there are not enough nodes yet. */
  readonly replicationFactor: number
  /** The range version that the cluster starts with. Default: 1. */
  readonly rangeVersion?: number | undefined
  /** Assigns a node id to each data directory, which is identified by its random token. */
  readonly tokens: readonly { readonly node: NodeId; readonly token: string }[]
}

/**
 * A Paxos ballot: one attempt to bootstrap a cluster. Ballots are ordered by round, then by `token`, the random id of
 * the proposer's data directory, so two proposers never use the same ballot.
 */
export interface Ballot {
  readonly round: number
  readonly token: string
}

/**
 * The Paxos acceptor state of a node that has no cluster yet. The node persists it before replying. `accepted.document`
 * is the bootstrap config that the node last accepted.
 */
export interface AcceptorState {
  /** The node ignores attempts with a lower ballot. */
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly document: BootstrapConfig } | null
}

export const INITIAL_ACCEPTOR_STATE: AcceptorState = { promised: { round: 0, token: '' }, accepted: null }

export function isSameBallot(a: Ballot, b: Ballot): boolean {
  return a.round === b.round && a.token === b.token
}

export function isOlderBallot(a: Ballot, b: Ballot): boolean {
  return a.round < b.round || (a.round === b.round && a.token < b.token)
}

/** Handles a Prepare request: returns the state unchanged if a newer ballot was promised before. */
export function handlePrepare(acceptor: AcceptorState, ballot: Ballot): AcceptorState {
  return isOlderBallot(acceptor.promised, ballot) ? { ...acceptor, promised: ballot } : acceptor
}

/** Handles an Accept request: returns the state unchanged if a newer ballot was promised before. */
export function handleAccept(acceptor: AcceptorState, ballot: Ballot, document: BootstrapConfig): AcceptorState {
  return isOlderBallot(ballot, acceptor.promised) ? acceptor : { promised: ballot, accepted: { ballot, document } }
}

/** How many of the members listed in a bootstrap config make a majority. */
export function bootstrapQuorum({ tokens }: BootstrapConfig): number {
  return Math.floor(tokens.length / 2) + 1
}
