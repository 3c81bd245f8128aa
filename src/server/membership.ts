import { type AcceptorState, handleAccept, type BootstrapConfig, INITIAL_ACCEPTOR_STATE, handlePrepare } from '../common/base/acceptor.js'
import type { NodeInfo } from '../common/base/descriptor.js'
import { HoldfastError } from '../common/base/errors.js'
import type { IncarnationId, ClusterId, NodeId } from '../common/base/ids.js'
import type { Fatal, Logger } from '../common/base/ports.js'
import type { NodeIdentity } from '../store/storage/identity.js'
import type { InitResponse } from './api/client-server.js'
import type { Dialer } from '../common/grpc/dialer.js'
import { callAccept, callBootstrap, callIdentify, callJoin, callPrepare } from './peers/peer-calls.js'
import type {
  AcceptRequest,
  JoinResponse,
  JoinRequest,
  IdentifyResponse,
  PrepareRequest,
} from './peers/peer-types.js'
import { ProblemLog } from './peers/problem-log.js'
import { type BirthOptions, drawBirth } from './birth.js'
import { found } from './founding.js'
import { refuseCopy, refuseForeignCluster } from './join-check.js'
import { newClusterId, realClock, realRandom } from './real-ports.js'

const RETRY_MS = 300
/** Also the interval at which a disconnected node is dialled at its last known address. */
const LOOK_EVERY_MS = 1_000
/** Pause between the attempts of competing nodes to found a cluster; an attempt syncs a few small files. */
const PAUSE_MS = 100
const PAUSES_MAX = 10
/** Limits how many proposers of clusters this node remembers. */
const ASKED_BY_MAX = 100

type Draw = (members: readonly IdentifyResponse[]) => BootstrapConfig

export interface MembershipParts {
  readonly identity: NodeIdentity
  readonly dataDirectory: string
  readonly boot: IncarnationId
  /** Whether the operator confirmed that this node was moved to another address. */
  readonly hasMoved: boolean
  /** Whether other nodes may have seen this node, so that a copy in its place would lock it out. */
  readonly isKnownToOthers: boolean
  readonly self: () => { clientAddress: string; peerAddress: string }
  /** Peer addresses named by --join. */
  readonly join: readonly string[]
  readonly dialer: Dialer
  readonly logger: Logger
  readonly fatal: Fatal
  /** Writes the identity to disk, durably. */
  save(identity: NodeIdentity): Promise<void>
  /** Opens the node's store, once its identity is known. */
  becomeMember(identity: NodeIdentity): Promise<void>
  /** All nodes that this one knows, including itself; none until it is a member. */
  nodes(): readonly NodeInfo[]
  isConnected(node: NodeId): boolean
  /** Another node announced its id and addresses. */
  nodeSeen(info: NodeInfo): void
  /** Requests a node id for a joining node from the store; null if the store is not open. */
  admit(request: JoinRequest): Promise<JoinResponse> | null
}

/**
 * Determines a node's identity. It becomes a member of a cluster either as a founding member (through `init` here or on
 * another node), or by joining an existing cluster. Once it belongs to a cluster it refuses all others for ever.
 */
export class Membership {
  readonly #parts: MembershipParts
  readonly #calling: { readonly dialer: Dialer }
  readonly #problems: ProblemLog
  #identity: NodeIdentity
  #becoming: Promise<void> | null = null
  /** Serialises this node's attempts to found a cluster: each needs a new ballot. */
  #trying: Promise<void> = Promise.resolve()
  /** Serialises writes of the identity. */
  #saving: Promise<void> = Promise.resolve()
  readonly #askedBy = new Set<string>()
  #acceptedBefore: AcceptorState['accepted'] = null
  #stopped = false
  readonly #timers = new Set<() => void>()

  constructor(parts: MembershipParts) {
    this.#parts = parts
    this.#calling = { dialer: parts.dialer }
    this.#problems = new ProblemLog(parts.logger)
    this.#identity = parts.identity
  }

  get identity(): NodeIdentity {
    return this.#identity
  }

  /** Opens the store if the node belongs to a cluster, else looks for one to join. */
  async start(): Promise<void> {
    if (this.#identity.cluster === null) {
      this.#repeat(() => this.#tryJoin())
      return this.#repeat(() => this.#endWhatBegan(), LOOK_EVERY_MS)
    }
    const { dataDirectory, boot, hasMoved, isKnownToOthers } = this.#parts
    const { peerAddress: address } = this.#parts.self()
    if (isKnownToOthers)
      await refuseCopy(this.#identity, { dataDirectory, peerAddress: address, boot, hasMoved }, this.#parts.dialer)
    await refuseForeignCluster(this.#identity, this.#others, this.#parts.dialer)
    // The new address is written to disk along with this boot.
    await this.#become({ ...this.#identity, address })
    // Hardly ever needed, so it is delayed: when all nodes start at once they have more urgent work.
    this.#later(() => {
      this.#repeat(() => this.#deliverBirth())
      this.#repeat(() => this.#findOthers(), LOOK_EVERY_MS)
    }, LOOK_EVERY_MS)
  }

  /** Prevents the node from joining any cluster from now on, and waits for a store that is being opened. */
  async stop(): Promise<void> {
    this.#stopped = true
    for (const cancel of this.#timers) cancel()
    await this.#becoming?.catch(() => {})
  }

  /** Whether a founding member was decommissioned. */
  #hasLeft(founder: NodeId): boolean {
    const nodes = this.#parts.nodes()
    return nodes.length > 0 && !nodes.some(({ node }) => node === founder)
  }

  /** The addresses in --join, without this node's own. */
  get #others(): readonly string[] {
    return this.#parts.join.filter((address) => address !== this.#parts.self().peerAddress)
  }

  /** Throws UNAVAILABLE until the node's addresses are known, since a founding member must be reachable. */
  identify(): IdentifyResponse {
    const { cluster, node, token, bootstrap } = this.#identity
    const addresses = this.#parts.self()
    if (addresses.peerAddress === '') throw new HoldfastError('UNAVAILABLE', 'this node is just starting')
    const others = cluster === null ? [...this.#others, ...this.#askedBy, ...this.#begunWith] : []
    const initialMembers = bootstrap?.tokens.map((each) => each.token) ?? []
    const { boot: incarnation } = this.#parts
    return { token, cluster, node, incarnation, pid: process.pid, ...addresses, nodes: this.#parts.nodes(), others, initialMembers }
  }

  // ---- founding a cluster ----

  /**
   * Implements `holdfast init`: creates a cluster from this node and those in its --join list. If several nodes are
   * asked at the same time, they agree on one cluster. If this node already belongs to a cluster, returns that one.
   */
  async init(options: BirthOptions): Promise<InitResponse> {
    const drawn: ClusterId[] = []
    const draw: Draw = (members) => {
      const document = drawBirth(newClusterId(), members, options)
      drawn.push(document.cluster)
      return document
    }
    if (this.#identity.cluster === null) await this.#try(draw)
    // The identity may still be on its way to disk.
    await this.#becoming
    const { cluster, bootstrap } = this.#identity
    // Prefer present addresses; right after founding, the store may not be open yet.
    const known = this.#parts.nodes()
    const nodes = known.length > 0 ? known : (bootstrap?.nodes ?? [])
    return { cluster: cluster!, nodes, created: drawn.includes(cluster!) }
  }

  #try(draw: Draw | null): Promise<void> {
    this.#trying = this.#trying.catch(() => {}).then(() => this.#found(draw))
    return this.#trying
  }

  async #found(draw: Draw | null): Promise<void> {
    const { token } = this.#identity
    const { peerAddress: from } = this.identify()
    const document = await found<IdentifyResponse>({
      self: () => this.identify(),
      identify: (address) => callIdentify(address, this.#calling),
      promise: (to, ballot) =>
        to.token === token
          ? this.promise({ ballot, from })
          : callPrepare(to.peerAddress, { ballot, from }, this.#calling),
      accept: (to, ballot, given) => {
        const request = { ballot, document: given }
        return to.token === token ? this.accept(request) : callAccept(to.peerAddress, request, this.#calling)
      },
      claim: async (address) => void (await this.#joinThrough(address)),
      accepted: () => this.#identity.acceptor.accepted?.document ?? null,
      release: async () => void (await this.#updateAcceptor((acceptor) => ({ ...acceptor, accepted: null }))),
      draw,
      pause: (tries) =>
        new Promise((resolve) => this.#later(resolve, realRandom.next() * PAUSE_MS * Math.min(tries, PAUSES_MAX))),
    })
    if (document !== null && this.#identity.cluster === null) await this.birth(document)
  }

  /** Completes the founding of a cluster whose proposer may have failed: it may have been decided already. */
  async #endWhatBegan(): Promise<boolean> {
    const { accepted } = this.#identity.acceptor
    const isLeft = accepted !== null && accepted === this.#acceptedBefore
    this.#acceptedBefore = accepted
    if (isLeft) {
      await this.#try(null).catch((error: unknown) => this.#problems.maybeLog('making a cluster', String(error)))
    }
    return this.#identity.cluster !== null
  }

  /** Peer addresses of the members in the configuration that this node has accepted. */
  get #begunWith(): readonly string[] {
    return this.#identity.acceptor.accepted?.document.nodes.map(({ peerAddress }) => peerAddress) ?? []
  }

  promise({ ballot, from }: PrepareRequest): Promise<AcceptorState> {
    if (from !== this.#parts.self().peerAddress && this.#askedBy.size < ASKED_BY_MAX) this.#askedBy.add(from)
    return this.#updateAcceptor((acceptor) => handlePrepare(acceptor, ballot))
  }

  accept({ ballot, document }: AcceptRequest): Promise<AcceptorState> {
    return this.#updateAcceptor((acceptor) => handleAccept(acceptor, ballot, document))
  }

  /** Returns after the new state is on disk. */
  async #updateAcceptor(next: (acceptor: AcceptorState) => AcceptorState): Promise<AcceptorState> {
    const { cluster, acceptor } = this.#identity
    if (cluster !== null) throw new HoldfastError('WRONG_CLUSTER', `this node belongs to cluster ${cluster}`)
    const after = next(acceptor)
    if (after === acceptor) await this.#saving
    else {
      this.#identity = { ...this.#identity, acceptor: after }
      await this.#save(this.#identity)
    }
    return after
  }

  #save(identity: NodeIdentity): Promise<void> {
    this.#saving = this.#saving.catch(() => {}).then(() => this.#parts.save(identity))
    return this.#saving
  }

  /**
   * Becomes a founding member. The configuration is on disk before this returns; from then on the node refuses other
   * clusters.
   */
  async birth(document: BootstrapConfig): Promise<void> {
    const { cluster, token } = this.#identity
    if (cluster !== null && cluster !== document.cluster) {
      throw new HoldfastError('WRONG_CLUSTER', `this node belongs to cluster ${cluster}, not to ${document.cluster}`)
    }
    if (cluster === null) {
      const own = document.tokens.find((each) => each.token === token)
      if (own === undefined) {
        throw new HoldfastError('WRONG_CLUSTER', `this node is not a founding member of cluster ${document.cluster}`)
      }
      const { nodes, ranges, tokens } = document
      const identity = {
        ...this.#identity,
        cluster: document.cluster,
        node: own.node,
        bootstrap: { nodes: [...nodes], ranges: [...ranges], tokens: [...tokens] },
        address: this.#parts.self().peerAddress,
        acceptor: INITIAL_ACCEPTOR_STATE,
      }
      await this.#adopt(identity)
      // All members distribute it: the node that ran `init` may be gone, or may not reach a member that this one
      // reaches.
      this.#repeat(() => this.#deliverBirth())
    }
    await this.#becoming
  }

  async #adopt(identity: NodeIdentity): Promise<void> {
    if (this.#stopped) throw new HoldfastError('UNAVAILABLE', 'this node is stopping')
    const before = this.#identity
    // Set before the first await, so that another configuration that arrives meanwhile is compared with this one.
    this.#identity = identity
    this.#becoming = this.#saveAndBecome(identity, before)
    await this.#becoming
  }

  async #saveAndBecome(identity: NodeIdentity, before: NodeIdentity): Promise<void> {
    try {
      await this.#save(identity)
    } catch (error) {
      this.#identity = before
      throw error
    }
    // From here on the cluster relies on this node: it serves, or fails visibly.
    await this.#parts.becomeMember(identity).catch((error: unknown) => this.#parts.fatal('cannot serve', error))
  }

  async #become(identity: NodeIdentity): Promise<void> {
    this.#becoming = this.#parts.becomeMember(identity)
    await this.#becoming
  }

  /** Sends the initial configuration to members that lack it, since the node that ran `init` may have failed. */
  async #deliverBirth(): Promise<boolean> {
    const { bootstrap, fork, node } = this.#identity
    // Nodes that joined later have no tokens, and leave this to the founding members. A copy of a cluster was never
    // founded by itself.
    const isDone = bootstrap === null || bootstrap.tokens.length === 0 || fork !== null
    const others = isDone ? [] : bootstrap.nodes.filter((each) => each.node !== node && !this.#hasLeft(each.node))
    const delivered = await Promise.all(others.map((each) => this.#deliverTo(each)))
    return delivered.every((each) => each)
  }

  async #deliverTo({ node, peerAddress }: Pick<NodeInfo, 'node' | 'peerAddress'>): Promise<boolean> {
    const { cluster, bootstrap } = this.#identity
    // A node that lost its replicas no longer has the initial configuration.
    if (cluster === null || bootstrap === null || bootstrap.ranges.length === 0) return true
    const document: BootstrapConfig = { cluster, ...bootstrap }
    try {
      const there = await callIdentify(peerAddress, this.#calling)
      if (there.cluster === document.cluster) return true
      const problem = notDeliverable(there, document, node)
      if (problem === null) await callBootstrap(peerAddress, document, this.#calling)
      else this.#problems.maybeLog(`node ${node} at ${peerAddress}`, problem)
      return true
    } catch (error) {
      this.#parts.logger.log('debug', 'birth not delivered yet', { node, peerAddress, error: String(error) })
      return false
    }
  }

  /** Sends the configuration to a member, but only after it is on disk here. */
  async #handOver(to: { node: NodeId; peerAddress: string }): Promise<void> {
    const isWritten = await this.#becoming?.then(() => true).catch(() => false)
    if (isWritten && !this.#stopped) await this.#deliverTo(to)
  }

  // ---- joining ----

  async join(request: JoinRequest): Promise<JoinResponse> {
    const { bootstrap, cluster } = this.#identity
    const { peerAddress } = request
    // A founding member that has not received its configuration yet. It is identified by its token, since its address
    // may have changed.
    const lacking = bootstrap?.tokens.find(({ token }) => token === request.token)
    if (lacking !== undefined) {
      void this.#handOver({ node: lacking.node, peerAddress })
      return { kind: 'notInitialised' }
    }
    // A founding member with a different token has lost its data: it must not get a second identity.
    const member = bootstrap?.nodes.find((each) => each.peerAddress === peerAddress && !this.#hasLeft(each.node))
    const isKnown = bootstrap?.tokens.some(({ node }) => node === member?.node) ?? false
    if (!isKnown) return (await this.#parts.admit(request)) ?? { kind: 'notInitialised' }
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `${peerAddress} is node ${member?.node} of cluster ${cluster}, but has a different data directory than before. It may have ` +
        'forgotten votes and acknowledged writes, so it is refused. Start it with its old data directory, or ' +
        `run \`holdfast node rejoin --data-dir DIRECTORY --node ${member?.node} --join ${this.#parts.self().peerAddress}\`; with ` +
        'another peer address it can join as a new node',
    )
  }

  async #tryJoin(): Promise<boolean> {
    for (const address of this.#others) {
      // The node may have become a founding member meanwhile.
      if (this.#stopped || this.#identity.cluster !== null) return true
      // It may be a founding member of a cluster that is being created, which relies on it.
      if (this.#identity.acceptor.accepted !== null) return false
      const problem = await this.#joinThrough(address)
      if (problem === null) return true
      this.#problems.maybeLog(`join ${address}`, problem)
    }
    return false
  }

  /** Returns null once the node belongs to a cluster, else the reason why not. */
  async #joinThrough(address: string): Promise<string | null> {
    const { clientAddress, peerAddress } = this.#parts.self()
    const request: JoinRequest = { token: this.#identity.token, clientAddress, peerAddress, pid: process.pid }
    try {
      let answer = await callJoin(address, request, this.#calling)
      if (answer.kind === 'redirect') {
        answer = await callJoin(answer.peerAddress, request, this.#calling)
      }
      if (this.#identity.cluster !== null) return null
      if (answer.kind !== 'joined') return 'there is no cluster yet: waiting for `holdfast init`'
      const bootstrap = { nodes: [...answer.nodes], ranges: [], tokens: [] }
      const { cluster, node } = answer
      await this.#adopt({ ...this.#identity, cluster, node, bootstrap, address: peerAddress, acceptor: INITIAL_ACCEPTOR_STATE })
      return null
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error)
      const isRefused = error instanceof HoldfastError && error.code === 'PERMISSION_DENIED'
      return isRefused ? message : `no answer yet: ${message}`
    }
  }

  // ---- finding nodes that moved ----

  /**
   * A node that moved dials the others at their known addresses and announces its new one. If several nodes moved at
   * the same time, they find each other by --join only. This never ends, since a connected node may move later.
   */
  async #findOthers(): Promise<boolean> {
    const others = this.#parts.nodes().filter(({ node }) => node !== this.#identity.node)
    const connected = others.filter(({ node }) => this.#parts.isConnected(node))
    if (connected.length === others.length) return false
    const settled = new Set(connected.map(({ peerAddress }) => peerAddress))
    const asked = this.#others.filter((address) => !settled.has(address))
    await Promise.all(asked.map((address) => this.#askWhoIsAt(address)))
    return false
  }

  /**
   * What a node says about itself overrules the index, which may be outdated, until the connection to it is lost. As
   * long as there is no connection this is repeated, so that an outdated row of the index does not win.
   */
  async #askWhoIsAt(address: string): Promise<void> {
    const there = await callIdentify(address, this.#calling).catch(() => null)
    const { cluster, node: own } = this.#identity
    if (this.#stopped || there === null || there.cluster !== cluster) return
    const { node, clientAddress, peerAddress, pid } = there
    if (node === null || node === own || this.#parts.isConnected(node)) return
    this.#parts.nodeSeen({ node, clientAddress, peerAddress, pid })
  }

  #repeat(attempt: () => Promise<boolean>, everyMs = RETRY_MS): void {
    if (this.#stopped) return
    void attempt().then((done) => {
      if (!done && !this.#stopped) this.#later(() => this.#repeat(attempt, everyMs), everyMs)
    })
  }

  #later(action: () => void, delayMs: number): void {
    const cancel = realClock.setTimer(delayMs, () => {
      this.#timers.delete(cancel)
      action()
    })
    this.#timers.add(cancel)
  }
}

/** Returns why the answering node must not get the configuration, or null. Repeating it would not help. */
function notDeliverable(there: IdentifyResponse, document: BootstrapConfig, node: NodeId): string | null {
  if (there.cluster !== null) {
    return `belongs to cluster ${there.cluster}, expected ${document.cluster}: this node is missing here`
  }
  if (there.token === document.tokens.find((each) => each.node === node)?.token) return null
  return 'has a different data directory than before: it may have forgotten votes and acknowledged writes, so it is refused'
}
