import {
  type AcceptorState,
  type Ballot,
  type BootstrapConfig,
  isOlderBallot,
  isSameBallot,
  bootstrapQuorum,
} from '../common/base/acceptor.js'
import { HoldfastError } from '../common/base/errors.js'
import type { IdentifyResponse } from './peers/peer-types.js'

type Candidate = Pick<IdentifyResponse, 'token' | 'cluster' | 'peerAddress' | 'others' | 'initialMembers'>

export interface FoundingParts<Node extends Candidate> {
  /** The present state of this node. */
  self(): Node
  /** Rejects if nobody answers. */
  identify(peerAddress: string): Promise<Node>
  promise(to: Node, ballot: Ballot): Promise<AcceptorState>
  accept(to: Node, ballot: Ballot, document: BootstrapConfig): Promise<AcceptorState>
  /** Joins the cluster of that node, of which this node is a founding member, too. */
  claim(peerAddress: string): Promise<void>
  /** The configuration that this node has accepted; `release` discards it. */
  readonly accepted: () => BootstrapConfig | null
  release(): Promise<void>
  /** Creates the configuration of a cluster with these members. Null: only completes what others have begun. */
  readonly draw: ((members: readonly Node[]) => BootstrapConfig) | null
  /** Waits before another attempt, with growing random pauses, so that one of several competing nodes succeeds. */
  pause(tries: number): Promise<void>
}

const TRIES_MAX = 60

/**
 * Founds one cluster from nodes that belong to none, even if several nodes try at the same time, and some fail
 * meanwhile. Returns the cluster's initial configuration once a majority of its members has accepted it; null if this
 * node has become a member by other means, or nothing was begun.
 *
 * This is Paxos for a single decision. An attempt first gets promises from all members to ignore older attempts; each
 * promise includes the configuration that the member has accepted, if any. The newest of these may have been decided
 * already, so the attempt must continue with it; only if there is none does it create its own. A configuration is
 * decided once a majority has accepted it in one attempt. Every later attempt of the same nodes contacts at least one
 * member of that majority, and finds it. So the nodes never form two clusters, and any surviving node can complete a
 * decision.
 *
 * @throws HoldfastError UNAVAILABLE: members do not answer, and no cluster was created; OUTCOME_UNKNOWN: it may still
 * be created; WRONG_CLUSTER: one of them belongs to a cluster that this node is not a founding member of.
 */
export async function found<Node extends Candidate>(parts: FoundingParts<Node>): Promise<BootstrapConfig | null> {
  const { token } = parts.self()
  let round = 0
  let isBegun = false
  for (let tries = 1; tries <= TRIES_MAX; tries++) {
    if (tries > 1) await parts.pause(tries)
    if (parts.self().cluster !== null) return null
    const { members: all, silent } = await gather(parts)
    if (await isClaimed(all, parts)) continue
    const members = all.filter(({ cluster }) => cluster === null)
    const ballot = { round: round + 1, token }
    const promises = await promisesOf(members, ballot, parts)
    round = Math.max(ballot.round, ...[...promises.values()].map(({ promised }) => promised.round))
    // A newer attempt is in progress, or this node can't write to its disk.
    if (promises.size === 0 || [...promises.values()].some(({ promised }) => !isSameBallot(promised, ballot))) continue
    const taken = newestOf([...promises.values()])
    if (taken === null && parts.draw === null) return null
    if (taken === null && silent.length > 0) throw noAnswer(silent, isBegun)
    if (taken === null && !(await isEveryoneAsked(promises, parts))) continue
    const document = taken ?? parts.draw!(members)
    const named = [...promises.keys()].filter((each) => isNamed(each, document))
    if (named.length < bootstrapQuorum(document)) {
      if (silent.length > 0) throw noAnswer(silent, true)
      continue
    }
    isBegun = true
    const answers = await askAll(named, (member) => parts.accept(member, ballot, document))
    const agreed = [...answers.values()].filter(
      ({ accepted }) => accepted !== null && isSameBallot(accepted.ballot, ballot),
    )
    if (agreed.length >= bootstrapQuorum(document)) return document
  }
  throw new HoldfastError(
    'OUTCOME_UNKNOWN',
    'init: the nodes did not agree in time, and continue to try. Run init again',
  )
}

/**
 * If nodes were started with different --join lists, an older attempt may involve nodes that this one does not know.
 * After the promises, the members name the proposers of such attempts, so a second round finds these nodes. Members
 * that did not promise are asked again, too.
 */
async function isEveryoneAsked<Node extends Candidate>(
  promises: ReadonlyMap<Node, AcceptorState>,
  parts: FoundingParts<Node>,
): Promise<boolean> {
  const { members, silent } = await gather(parts)
  const asked = new Set([...promises.keys()].map(({ token }) => token))
  return silent.length === 0 && members.every(({ token }) => asked.has(token))
}

/**
 * Finds all future members: this node, the nodes that it names, those that they name, and so on. This node is the
 * first.
 */
async function gather<Node extends Candidate>(
  parts: FoundingParts<Node>,
): Promise<{ members: readonly Node[]; silent: readonly string[] }> {
  const own = parts.self()
  // A node may be listed twice, and this one under another address: tokens identify them.
  const members = new Map([[own.token, own]])
  const asked = new Set([own.peerAddress])
  const silent: string[] = []
  for (let named = own.others; named.length > 0; ) {
    const asking = [...new Set(named)].filter((address) => !asked.has(address))
    for (const address of asking) asked.add(address)
    const found = await askAll(asking, parts.identify)
    silent.push(...asking.filter((address) => !found.has(address)))
    for (const node of found.values()) if (!members.has(node.token)) members.set(node.token, node)
    named = [...found.values()].flatMap(({ others }) => others)
  }
  return { members: [...members.values()], silent }
}

/**
 * Handles members that already belong to a cluster. If this node is a founding member of that cluster, it joins it.
 * Otherwise this node can't found a cluster with them. But the configuration that it has accepted may have been
 * decided; as long as that is possible, it is completed.
 */
async function isClaimed<Node extends Candidate>(all: readonly Node[], parts: FoundingParts<Node>): Promise<boolean> {
  const born = all.filter(({ cluster }) => cluster !== null)
  const sibling = born.find(({ initialMembers }) => initialMembers.includes(parts.self().token))
  if (sibling !== undefined) await parts.claim(sibling.peerAddress)
  if (sibling !== undefined || born.length === 0) return sibling !== undefined
  const accepted = parts.accepted()
  if (accepted !== null) {
    const lost = born.filter((each) => isNamed(each, accepted)).length
    if (accepted.tokens.length - lost >= bootstrapQuorum(accepted)) return false
    // It was not decided, and no longer can be, so this node is free to join another cluster.
    await parts.release()
  }
  const { peerAddress, cluster } = born[0]!
  throw new HoldfastError(
    'WRONG_CLUSTER',
    `init: ${peerAddress} already belongs to cluster ${cluster}. To add this node to that cluster, just start it with --join ${peerAddress}`,
  )
}

/**
 * Gets the promise of this node first, which is written to disk: so no later attempt of this node reuses the ballot,
 * even after a restart.
 */
async function promisesOf<Node extends Candidate>(
  [self, ...others]: readonly Node[],
  ballot: Ballot,
  { promise }: FoundingParts<Node>,
): Promise<Map<Node, AcceptorState>> {
  const ask = (member: Node) => promise(member, ballot)
  const own = await askAll([self!], ask)
  const isFree = [...own.values()].some(({ promised }) => isSameBallot(promised, ballot))
  return isFree ? new Map([...own, ...(await askAll(others, ask))]) : own
}

/** Members that do not answer, or refuse because they already belong to a cluster, are missing in the result. */
async function askAll<Asked, Answer>(
  all: readonly Asked[],
  ask: (each: Asked) => Promise<Answer>,
): Promise<Map<Asked, Answer>> {
  const answers = await Promise.allSettled(all.map(ask))
  return new Map(answers.flatMap((each, at) => (each.status === 'fulfilled' ? [[all[at]!, each.value]] : [])))
}

function isNamed({ token }: Candidate, { tokens }: BootstrapConfig): boolean {
  return tokens.some((each) => each.token === token)
}

function newestOf(acceptors: readonly AcceptorState[]): BootstrapConfig | null {
  let newest: AcceptorState['accepted'] = null
  for (const { accepted } of acceptors) {
    if (accepted !== null && (newest === null || isOlderBallot(newest.ballot, accepted.ballot))) newest = accepted
  }
  return newest?.document ?? null
}

function noAnswer(silent: readonly string[], isBegun: boolean): HoldfastError {
  const who = `init: no answer from ${silent.join(', ')}`
  return isBegun
    ? new HoldfastError(
        'OUTCOME_UNKNOWN',
        `${who}: creation of a cluster with these nodes has begun, and completes once they are running`,
      )
    : new HoldfastError('UNAVAILABLE', `${who}: start these nodes first, or remove them from --join`)
}
