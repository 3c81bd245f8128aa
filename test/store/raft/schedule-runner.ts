import { assert, assertNever } from '../../../src/common/base/assert.js'
import { SafetyChecker } from './checker.js'
import { Cluster } from './cluster.js'
import { voters } from './configuration.js'
import { LeaseChecker } from './leases.js'
import { MembershipFuzzer } from './membership.js'
import { type Node, seededRandom } from './node.js'
import type { Action } from './schedule.js'

/** Runs one schedule on one cluster, with checks at every step. Afterwards all faults end, and the cluster must make progress. */
export class ScheduleRunner {
  readonly checker = new SafetyChecker()
  readonly cluster: Cluster
  readonly membership: MembershipFuzzer
  #contexts = 0

  /** With `syncedClocks`, all replicas tick together, so that leases can be checked. */
  constructor(options: { size: number; seed: number; syncedClocks: boolean }) {
    const { checker } = this
    const ids = Array.from({ length: options.size }, (_, n) => n + 1)
    const configuration = voters(...ids)
    this.cluster = new Cluster({ configuration, seed: options.seed, events: checker, fresh: true })
    this.membership = new MembershipFuzzer(this.cluster, checker)
    checker.cluster = this.cluster
    checker.leases = options.syncedClocks ? new LeaseChecker() : null
    for (const node of this.cluster.nodes.values()) checker.started(node)
  }

  act({ kind, choice }: Action): void {
    const { cluster, membership } = this
    const nodes = [...cluster.nodes.values()]
    const node = nodes[choice % nodes.length]!
    const which = choice % Math.max(cluster.wire.length, 1)
    switch (kind) {
      case 'tick':
        this.#tick(node)
        break
      case 'collect':
        if (node.maybeRaft !== null) cluster.collect(node)
        break
      case 'persist':
        if (node.maybeRaft !== null) cluster.persist(node)
        break
      case 'deliver':
        for (const message of cluster.wire.splice(which, 1)) cluster.deliver(message)
        break
      case 'duplicate':
        cluster.wire.push(...cluster.wire.slice(which, which + 1))
        break
      case 'lose':
        cluster.wire.splice(which, 1)
        break
      case 'propose':
        for (const leader of cluster.leaders) cluster.propose(leader, choice % 24)
        break
      case 'read':
        for (const leader of cluster.leaders) this.#read(leader.raft)
        break
      case 'crash':
        node.crash(choice % 3)
        break
      case 'start':
        this.#start(node)
        break
      case 'power':
        this.#losePower(choice)
        break
      case 'checkpoint':
        if (node.maybeRaft !== null) node.checkpoint(choice % 4)
        break
      case 'unreachable':
        for (const leader of cluster.leaders) leader.raft.reportUnreachable(node.id)
        break
      case 'stream':
        this.#stream(choice)
        break
      case 'transfer':
        for (const leader of cluster.leaders) leader.raft.transferLeadership(node.id)
        break
      case 'stepDown':
        node.maybeRaft?.stepDown()
        break
      case 'stateLost':
        membership.loseState(node)
        break
      case 'change':
        for (const leader of cluster.leaders) membership.change(leader, choice)
        break
      case 'wipe':
        membership.wipe(node)
        break
      case 'partition':
        this.#partition(choice)
        break
      case 'runWithoutFaults':
        this.#runWithoutFaults(choice % 4)
        break
      default:
        assertNever(kind)
    }
    for (const each of cluster.runningNodes) cluster.apply(each)
  }

  /** All replicas crash and restart at once, or all except one, which may continue to lead. */
  #losePower(choice: number): void {
    const nodes = [...this.cluster.nodes.values()]
    const spared = nodes[choice % (2 * nodes.length)]
    for (const node of nodes) {
      if (node === spared) continue
      node.crash(choice % 3)
      this.#start(node)
    }
  }

  heal(): void {
    const { cluster, membership } = this
    cluster.wire = []
    for (const node of cluster.nodes.values()) this.#start(node)
    let term = 0
    for (let n = 0; n < 400; n += 1) {
      this.#runWithoutFaults(1)
      if (n < 250) for (const leader of cluster.leaders) membership.repair(leader)
      if (n === 300) for (const leader of cluster.leaders) cluster.propose(leader)
      if (n === 300) term = Math.max(...cluster.leaders.map(({ raft }) => raft.term))
    }
    const [leader, ...others] = cluster.leaders
    assert(
      leader !== undefined && others.length === 0,
      'expected exactly one leader after healing',
      cluster.leaders.length,
    )
    const { lastIndex, configuration } = leader.raft
    // Replicas that were removed or have no state must not disturb the others.
    assert(leader.raft.term === term, 'an election happened without any fault', term, leader.raft.term)
    assert(configuration.outgoing.length === 0, 'still in a joint configuration', configuration)
    for (const id of configuration.voters) {
      assert(
        cluster.node(id).appliedIndex === lastIndex,
        'a voter is behind',
        id,
        cluster.node(id).appliedIndex,
        lastIndex,
      )
    }
    assert(
      this.checker.committed.some(({ kind }) => kind === 'commands'),
      'nothing was committed',
    )
  }

  #tick(node: Node): void {
    const { leases } = this.checker
    if (leases === null) node.maybeRaft?.tick()
    else {
      leases.now += 1
      this.cluster.tick()
    }
  }

  #runWithoutFaults(ticks: number): void {
    const { leases } = this.checker
    for (let n = 0; n < ticks; n += 1) {
      if (leases !== null) leases.now += 1
      this.cluster.tick()
    }
    this.cluster.round()
  }

  /**
   * Partitions off a series of random minorities. Both sides keep running, so their logs diverge, and deposed leaders
   * rejoin while the current leader is cut off. Some disks are slow meanwhile, so that entries are overwritten before
   * they are durable.
   */
  #partition(choice: number): void {
    const { cluster, membership } = this
    const random = seededRandom(choice)
    const below = (limit: number) => Math.floor(random.next() * limit)
    const ids = [...cluster.nodes.keys()].filter((id) => !membership.isWiped(id))
    for (let phase = 1 + below(4); phase > 0; phase -= 1) {
      const from = below(ids.length)
      const count = 1 + below((ids.length - 1) >> 1)
      cluster.partitioned = new Set(Array.from({ length: count }, (_, at) => ids[(from + at) % ids.length]!))
      const busy = random.next()
      if (random.next() < 0.4) cluster.slowDisks = new Set([ids[below(ids.length)]!])
      // Without lease checks, clocks may drift. A partitioned leader with a frozen clock never notices that it was
      // deposed.
      const isClockFrozen = this.checker.leases === null && random.next() < 0.5
      for (let ticks = below(16); ticks > 0; ticks -= 1) {
        for (const leader of cluster.leaders) {
          if (random.next() < busy) cluster.propose(leader)
          if (random.next() < 0.15) this.#read(leader.raft)
        }
        if (!isClockFrozen) this.#runWithoutFaults(1)
        else {
          for (const node of cluster.runningNodes) if (!cluster.partitioned.has(node.id)) node.raft.tick()
          cluster.round()
        }
      }
    }
    cluster.partitioned = new Set()
    cluster.slowDisks = new Set()
  }

  #read(raft: { readIndex(context: number): boolean }): void {
    this.#contexts += 1
    this.checker.readBegins(this.#contexts)
    raft.readIndex(this.#contexts)
  }

  /** A snapshot arrives, is lost, or arrives and is repeated later. */
  #stream(choice: number): void {
    const { cluster } = this
    const [stream] = cluster.streams.splice(choice % Math.max(cluster.streams.length, 1), 1)
    if (stream === undefined) return
    cluster.finish(stream, choice % 4 === 0)
    if (choice % 5 === 0) cluster.streams.push(stream)
  }

  #start(node: Node): void {
    if (node.maybeRaft !== null || this.membership.isWiped(node.id)) return
    node.start()
    this.checker.started(node)
  }
}
