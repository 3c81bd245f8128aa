import type { ReplicaId, Version } from '../../../src/common/base/ids.js'
import type { Configuration, Entry, Message, Ready } from '../../../src/store/raft/types.js'
import { encodeConfiguration } from './configuration.js'
import { Node, type NodeConfig, type Snapshot, seededRandom } from './node.js'

export interface ClusterEvents {
  ready?(node: Node, ready: Ready): void
  /** A message was sent. */
  sent?(message: Message): void
  /** The role or commit index may have changed. */
  stateChanged?(node: Node): void
  applied?(node: Node, entries: readonly Entry[]): void
  restored?(node: Node, snapshot: Snapshot): void
}

/** A snapshot in flight. */
export interface Stream {
  readonly sender: Node['raft']
  readonly to: ReplicaId
  readonly snapshot: Snapshot | null
}

/** An in-memory Raft group. The test decides when each tick, disk write, message and snapshot happens. */
export class Cluster {
  readonly nodes = new Map<ReplicaId, Node>()
  wire: Message[] = []
  streams: Stream[] = []
  /** Messages between these replicas and the others are lost. */
  partitioned: ReadonlySet<ReplicaId> = new Set()
  /** Replicas with slow disks, which complete a write only about every ten rounds, so elections take place meanwhile. */
  slowDisks: ReadonlySet<ReplicaId> = new Set()
  readonly #random: ReturnType<typeof seededRandom>
  readonly #config: NodeConfig | undefined
  readonly #events: ClusterEvents
  #payloads = 0

  constructor(options: {
    configuration: Configuration
    seed: number
    config?: NodeConfig
    events?: ClusterEvents
    /** If true, the replicas have just started, and so do not vote during their first election timeout. */
    fresh?: boolean
  }) {
    const { voters, outgoing, learners } = options.configuration
    this.#random = seededRandom(options.seed)
    this.#config = options.config
    this.#events = options.events ?? {}
    for (const id of new Set([...voters, ...outgoing, ...learners])) {
      this.addNode(id, options.configuration).start({ kind: 'follow' }, options.fresh !== true)
    }
  }

  /** Adds a replica without starting it. Without a configuration, it is uninitialized and waits for a snapshot. */
  addNode(id: number, initialConfiguration: Configuration | null): Node {
    const node = new Node(id, initialConfiguration, this.#random, this.#config)
    this.nodes.set(node.id, node)
    return node
  }

  get runningNodes(): readonly Node[] {
    return [...this.nodes.values()].filter(({ maybeRaft }) => maybeRaft !== null)
  }

  get leaders(): readonly Node[] {
    return this.runningNodes.filter(({ maybeRaft }) => maybeRaft?.role === 'leader')
  }

  node(id: number): Node {
    return this.nodes.get(id as ReplicaId)!
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) this.#events.sent?.(message)
    this.wire.push(...messages)
  }

  collect(node: Node): void {
    const ready = node.take()
    if (ready === null) return
    this.#events.ready?.(node, ready)
    for (const to of ready.snapshots) this.streams.push({ sender: node.raft, to, snapshot: node.snapshot() })
    this.send(ready.sendNow)
  }

  persist(node: Node): void {
    const messages = node.persist()
    this.#events.stateChanged?.(node)
    this.send(messages)
  }

  deliver(message: Message): void {
    const node = this.nodes.get(message.to)
    if (node === undefined || node.maybeRaft === null) return
    if (this.partitioned.has(message.from) !== this.partitioned.has(message.to)) return
    node.maybeRaft.step(message)
    this.#events.stateChanged?.(node)
  }

  /** Delivers or drops a snapshot, and reports the result to its sender. */
  finish({ sender, to, snapshot }: Stream, isLost: boolean): void {
    const node = this.nodes.get(to)
    const taken = isLost || node === undefined || node.maybeRaft === null ? null : snapshot
    if (taken !== null && node?.restore(taken)) this.#events.restored?.(node, taken)
    sender.reportSnapshot(to, taken === null ? null : { index: taken.point.index })
  }

  apply(node: Node): void {
    const fresh = node.apply()
    this.#events.applied?.(node, fresh)
  }

  /** Proposes an entry with a unique payload. */
  propose(node: Node, bytes = 8): boolean {
    if (!node.raft.canPropose()) return false
    this.#payloads += 1
    const payload = new Uint8Array(Math.max(bytes, 4))
    new DataView(payload.buffer).setUint32(0, this.#payloads)
    const timestamp = (node.raft.lastTimestamp + 1) as Version
    return node.raft.propose({ kind: 'commands', timestamp, payload }) !== null
  }

  change(node: Node, configuration: Configuration): boolean {
    const timestamp = (node.raft.lastTimestamp + 1) as Version
    return node.raft.propose({ kind: 'configuration', timestamp, payload: encodeConfiguration(configuration) }) !== null
  }

  /** Runs one round: takes each replica's `Ready`, persists it, delivers all messages and applies committed entries. */
  round(): void {
    for (const node of this.runningNodes) this.collect(node)
    for (const node of this.runningNodes) {
      if (!this.slowDisks.has(node.id)) while (node.inFlight.length > 0) this.persist(node)
      else if (this.#random.next() < 0.1) this.persist(node)
    }
    for (const message of this.wire.splice(0)) this.deliver(message)
    for (const stream of this.streams.splice(0)) this.finish(stream, false)
    for (const node of this.runningNodes) this.apply(node)
  }

  /** Repeats rounds until nothing happens any more. */
  settle(): void {
    for (let rounds = 0; rounds < 100; rounds += 1) {
      this.round()
      for (const node of this.runningNodes) this.collect(node)
      const isQuiet = this.wire.length === 0 && this.streams.length === 0
      if (isQuiet && this.runningNodes.every(({ inFlight }) => inFlight.length === 0)) return
    }
    throw new Error('the cluster is still active after 100 rounds')
  }

  tick(times = 1): void {
    for (let n = 0; n < times; n += 1) for (const node of this.runningNodes) node.raft.tick()
  }

  /** Advances time, and lets the cluster settle after each tick. */
  run(ticks: number): void {
    for (let n = 0; n < ticks; n += 1) {
      this.tick()
      this.settle()
    }
  }

  /** Lets one replica's election timeout end, and its election succeed. */
  elect(id: number): Node {
    const node = this.node(id)
    for (let n = 0; n < 40 && node.raft.role === 'follower'; n += 1) node.raft.tick()
    this.settle()
    return node
  }
}
