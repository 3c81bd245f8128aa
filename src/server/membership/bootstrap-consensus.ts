import {
  type AcceptorState,
  type Ballot,
  type BootstrapConfig,
  bootstrapQuorum,
  isOlderBallot,
  isSameBallot,
} from '../../common/base/acceptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IdentifyResponse } from '../peers/peer-types.js'

/**
 * What a prospective member reports about itself. `token` is the random id of its data directory, and `others` are the
 * peer addresses that it knows. If it already has a cluster, `initialMembers` are the tokens of that cluster's first
 * nodes.
 */
type Candidate = Pick<IdentifyResponse, 'token' | 'cluster' | 'peerAddress' | 'others' | 'initialMembers'>

export interface BootstrapDeps<Node extends Candidate> {
  /** Returns the current state of this node. */
  self(): Node
  /** Asks the node at an address for its state. Rejects if it is unreachable. */
  identify(peerAddress: string): Promise<Node>
  prepare(to: Node, ballot: Ballot): Promise<AcceptorState>
  accept(to: Node, ballot: Ballot, config: BootstrapConfig): Promise<AcceptorState>
  /** Joins the cluster of the node at this address, whose bootstrap config already lists this node. */
  joinThrough(peerAddress: string): Promise<void>
  /** Returns the config that this node has accepted, if any. */
  readonly accepted: () => BootstrapConfig | null
  discardAccepted(): Promise<void>
  /** Creates a config for these members. If null, the call only completes a bootstrap that is already in progress. */
  readonly createConfig: ((members: readonly Node[]) => BootstrapConfig) | null
  /** Waits before a retry, with randomized backoff, so that one of several competing proposers succeeds. */
  backOff(attempt: number): Promise<void>
}

const ATTEMPTS_MAX = 60

/**
 * Makes uninitialized nodes agree on one bootstrap config, even if several of them propose concurrently and some crash.
 * Returns the config once a majority of its members has accepted it. Returns null if this node became a member in
 * another way, or if there was no bootstrap to complete.
 *
 * This is the proposer of single-decree Paxos. In the prepare phase, the members promise to ignore older ballots, and
 * report the config that they have accepted, if any. The newest of those may already be chosen, so the proposer must
 * adopt it, and creates its own only if there is none. A config is chosen once a majority has accepted it in one
 * ballot. Any later ballot among the same nodes reaches at least one member of that majority and finds the config.
 * Hence the nodes never form two clusters, and any surviving node can complete the bootstrap.
 *
 * Scripts often run `init` in every container, and any of their configs may win. A designated coordinator would be
 * simpler, but nodes with different --join lists could designate different ones, and after its failure nobody would
 * know whether it had decided. One case remains: a restarted node forgets which proposers contacted it, so with
 * different lists, two clusters can both name it. It joins one, and the other reports it missing.
 *
 * @throws HoldfastError UNAVAILABLE if members are unreachable and no cluster was created; OUTCOME_UNKNOWN if the
 * cluster may still be created; WRONG_CLUSTER if a member belongs to a cluster whose bootstrap config does not list
 * this node.
 */
export async function agreeOnBootstrap<Node extends Candidate>(
  deps: BootstrapDeps<Node>,
): Promise<BootstrapConfig | null> {
  const { token } = deps.self()
  let round = 0
  // Once an accept request has been sent, a failure no longer means that no cluster was created.
  let mayBeChosen = false
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    if (attempt > 1) await deps.backOff(attempt)
    if (deps.self().cluster !== null) return null
    const { members: all, unreachable } = await discoverMembers(deps)
    if (await joinIfBootstrapped(all, deps)) continue
    const members = all.filter(({ cluster }) => cluster === null)
    const ballot = { round: round + 1, token }
    const promises = await collectPromises(members, ballot, deps)
    round = Math.max(ballot.round, ...[...promises.values()].map(({ promised }) => promised.round))
    // Either this node could not persist its promise, or a newer ballot is in progress.
    if (promises.size === 0 || [...promises.values()].some(({ promised }) => !isSameBallot(promised, ballot))) continue
    const adopted = newestAccepted([...promises.values()])
    if (adopted === null && deps.createConfig === null) return null
    // A new config lists all nodes, so creating one needs a promise from every node, not just from a majority.
    if (adopted === null && unreachable.length > 0) throw unreachableError(unreachable, mayBeChosen)
    if (adopted === null && !(await haveAllPromised(promises, deps))) continue
    const config = adopted ?? deps.createConfig!(members)
    const acceptors = [...promises.keys()].filter((each) => isListed(each, config))
    if (acceptors.length < bootstrapQuorum(config)) {
      if (unreachable.length > 0) throw unreachableError(unreachable, true)
      continue
    }
    mayBeChosen = true
    const results = await callAll(acceptors, (member) => deps.accept(member, ballot, config))
    const agreed = [...results.values()].filter(
      ({ accepted }) => accepted !== null && isSameBallot(accepted.ballot, ballot),
    )
    if (agreed.length >= bootstrapQuorum(config)) return config
  }
  throw new HoldfastError(
    'OUTCOME_UNKNOWN',
    'init: the nodes did not agree in time and are still trying. Run init again',
  )
}

/**
 * Repeats the discovery, and checks that every node found has promised. If nodes were started with different --join
 * lists, an older ballot may involve nodes that this proposer does not know. Members report the proposers that have
 * contacted them, so a second discovery after the prepare phase finds those nodes.
 */
async function haveAllPromised<Node extends Candidate>(
  promises: ReadonlyMap<Node, AcceptorState>,
  deps: BootstrapDeps<Node>,
): Promise<boolean> {
  const { members, unreachable } = await discoverMembers(deps)
  const promised = new Set([...promises.keys()].map(({ token }) => token))
  return unreachable.length === 0 && members.every(({ token }) => promised.has(token))
}

/**
 * Finds all prospective members by following the nodes' peer lists transitively. This node comes first in the result.
 */
async function discoverMembers<Node extends Candidate>(
  deps: BootstrapDeps<Node>,
): Promise<{ members: readonly Node[]; unreachable: readonly string[] }> {
  const own = deps.self()
  // Nodes are deduplicated by token, because one node can be listed under several addresses.
  const members = new Map([[own.token, own]])
  const visited = new Set([own.peerAddress])
  const unreachable: string[] = []
  for (let frontier = own.others; frontier.length > 0;) {
    const unvisited = [...new Set(frontier)].filter((address) => !visited.has(address))
    for (const address of unvisited) visited.add(address)
    const responses = await callAll(unvisited, deps.identify)
    unreachable.push(...unvisited.filter((address) => !responses.has(address)))
    for (const node of responses.values()) if (!members.has(node.token)) members.set(node.token, node)
    frontier = [...responses.values()].flatMap(({ others }) => others)
  }
  return { members: [...members.values()], unreachable }
}

/**
 * Handles discovered nodes that already belong to a cluster:
 *
 * - If there are none, returns false, and the bootstrap proceeds.
 * - If their cluster lists this node as an initial member, asks to join it and returns true.
 * - If this node has accepted a config that can reach a quorum without them, returns false. That config may already be
 *   chosen, so its bootstrap must be completed.
 * - Otherwise throws WRONG_CLUSTER.
 */
async function joinIfBootstrapped<Node extends Candidate>(
  all: readonly Node[],
  deps: BootstrapDeps<Node>,
): Promise<boolean> {
  const initialized = all.filter(({ cluster }) => cluster !== null)
  const sibling = initialized.find(({ initialMembers }) => initialMembers.includes(deps.self().token))
  if (sibling !== undefined) await deps.joinThrough(sibling.peerAddress)
  if (sibling !== undefined || initialized.length === 0) return sibling !== undefined
  const accepted = deps.accepted()
  if (accepted !== null) {
    const inOtherClusters = initialized.filter((each) => isListed(each, accepted)).length
    if (accepted.tokens.length - inOtherClusters >= bootstrapQuorum(accepted)) return false
    // The accepted config can never reach a quorum, so this node is free to join another cluster.
    await deps.discardAccepted()
  }
  const { peerAddress, cluster } = initialized[0]!
  throw new HoldfastError(
    'WRONG_CLUSTER',
    `init: ${peerAddress} already belongs to cluster ${cluster}. To add this node to that cluster, just start it with --join ${peerAddress}`,
  )
}

/**
 * Runs the prepare phase. This node persists its own promise first, so it never reuses a ballot, even after a restart.
 */
async function collectPromises<Node extends Candidate>(
  [self, ...others]: readonly Node[],
  ballot: Ballot,
  { prepare }: BootstrapDeps<Node>,
): Promise<Map<Node, AcceptorState>> {
  const call = (member: Node) => prepare(member, ballot)
  const own = await callAll([self!], call)
  const hasPromised = [...own.values()].some(({ promised }) => isSameBallot(promised, ballot))
  return hasPromised ? new Map([...own, ...(await callAll(others, call))]) : own
}

/**
 * Calls all targets concurrently. The result omits those that fail, such as nodes that are down or already in a
 * cluster.
 */
async function callAll<Target, Result>(
  all: readonly Target[],
  call: (each: Target) => Promise<Result>,
): Promise<Map<Target, Result>> {
  const results = await Promise.allSettled(all.map(call))
  return new Map(results.flatMap((each, index) => (each.status === 'fulfilled' ? [[all[index]!, each.value]] : [])))
}

function isListed({ token }: Candidate, { tokens }: BootstrapConfig): boolean {
  return tokens.some((each) => each.token === token)
}

function newestAccepted(acceptors: readonly AcceptorState[]): BootstrapConfig | null {
  let newest: AcceptorState['accepted'] = null
  for (const { accepted } of acceptors) {
    if (accepted !== null && (newest === null || isOlderBallot(newest.ballot, accepted.ballot))) newest = accepted
  }
  return newest?.document ?? null
}

function unreachableError(unreachable: readonly string[], mayBeChosen: boolean): HoldfastError {
  const problem = `init: no answer from ${unreachable.join(', ')}`
  return mayBeChosen
    ? new HoldfastError(
        'OUTCOME_UNKNOWN',
        `${problem}: creation of a cluster with these nodes has begun, and completes once they are running`,
      )
    : new HoldfastError('UNAVAILABLE', `${problem}: start these nodes first, or remove them from --join`)
}
