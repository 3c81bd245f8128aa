import { assert } from '../../../src/common/base/assert.js'
import type { ReplicaId } from '../../../src/common/base/ids.js'
import { isValidTransition } from '../../../src/store/raft/configurations.js'
import { allReplicas } from '../../../src/store/raft/quorum.js'
import type { Configuration } from '../../../src/store/raft/types.js'
import type { SafetyChecker } from './checker.js'
import type { Cluster } from './cluster.js'
import type { Node } from './node.js'

const REPLICAS_MAX = 6

/** Makes random membership changes, and destroys disks or state as long as the group should be able to survive it. */
export class MembershipFuzzer {
  readonly #cluster: Cluster
  readonly #checker: SafetyChecker
  readonly #wiped = new Set<ReplicaId>()
  /** Number of changes that a leader accepted. */
  changes = 0
  wipes = 0

  constructor(cluster: Cluster, checker: SafetyChecker) {
    this.#cluster = cluster
    this.#checker = checker
  }

  isWiped(id: ReplicaId): boolean {
    return this.#wiped.has(id)
  }

  /** The replica's disk is lost. Its id is not used again, as it may have forgotten a vote. */
  wipe(node: Node): void {
    if (!this.#mayLose(node)) return
    node.crash()
    this.#wiped.add(node.id)
    this.wipes += 1
  }

  /** The replica's state store is lost, but not its log. */
  loseState(node: Node): void {
    if (node.maybeRaft === null || node.disk.state === null || !this.#mayLose(node)) return
    node.crash()
    node.isStateLost = true
    node.start()
    this.#checker.started(node)
  }

  /** At most one voter at a time may have lost something, according to the configurations of all replicas. */
  #mayLose(node: Node): boolean {
    for (const { maybeRaft, disk } of this.#cluster.nodes.values()) {
      const { voters, outgoing } = maybeRaft?.configuration ?? disk.configuration
      for (const set of [voters, outgoing]) {
        if (set.length < 3 && set.includes(node.id)) return false
        if (set.some((id) => id !== node.id && this.#hasLost(id))) return false
      }
    }
    return this.#cluster.leaders.length > 0 && !this.#hasLost(node.id)
  }

  #hasLost(id: ReplicaId): boolean {
    return this.#wiped.has(id) || this.#cluster.node(id).isStateLost
  }

  /** Proposes a legal next configuration, and sometimes an illegal one. */
  change(leader: Node, choice: number): void {
    const { raft } = leader
    const { configuration } = raft
    if ([...allReplicas(configuration)].some((id) => this.#hasLost(id))) return this.repair(leader)
    if (choice % 7 === 0) return this.#proposeArbitrary(raft, choice)
    if (configuration.outgoing.length > 0) this.#propose(raft, { ...configuration, outgoing: [] })
    else if (choice % 2 === 0) this.#changeLearners(raft, choice)
    else if (choice % 3 === 0) this.#propose(raft, oneVoterMoved(configuration, choice))
    else this.#propose(raft, joint(configuration, choice))
  }

  /** Leaves a joint configuration, and replaces lost replicas. */
  repair({ raft }: Node): void {
    const { configuration } = raft
    const { voters, outgoing, learners } = configuration
    if (!raft.canChangeConfiguration()) return
    const gone = voters.find((id) => this.#wiped.has(id))
    const [learner] = learners
    if (outgoing.length > 0) this.#propose(raft, { ...configuration, outgoing: [] })
    else if (learner !== undefined && this.#wiped.has(learner)) this.#propose(raft, { ...configuration, learners: [] })
    else if (gone === undefined) return
    else if (learner === undefined) this.#addLearner(raft)
    else if (raft.status().progress.some(({ replica, match }) => replica === learner && match > 0)) {
      const others = voters.filter((id) => id !== gone)
      this.#propose(raft, { voters: [...others, learner], outgoing: voters, learners: learners.slice(1) })
    }
  }

  #changeLearners(up: Node['raft'], choice: number): void {
    const { configuration } = up
    const { learners } = configuration
    if (learners.length > 0 && choice % 3 === 0) {
      this.#propose(up, { ...configuration, learners: learners.slice(1) })
    } else if (allReplicas(configuration).size < REPLICAS_MAX) this.#addLearner(up)
  }

  #addLearner(up: Node['raft']): void {
    const id = (Math.max(...this.#cluster.nodes.keys()) + 1) as ReplicaId
    const { configuration } = up
    if (!this.#propose(up, { ...configuration, learners: [...configuration.learners, id] })) return
    this.#addEmptyReplica(id)
  }

  /** Starts an uninitialized replica, which stores nothing until it receives a snapshot. */
  #addEmptyReplica(id: ReplicaId): void {
    const node = this.#cluster.addNode(id, null)
    node.start()
    this.#checker.started(node)
  }

  #propose(up: Node['raft'], next: Configuration): boolean {
    const node = this.#cluster.runningNodes.find(({ maybeRaft }) => maybeRaft === up)!
    const isAccepted = this.#cluster.change(node, next)
    if (isAccepted) this.changes += 1
    return isAccepted
  }

  /** Proposes a random configuration, which must be accepted only if it is legal. */
  #proposeArbitrary(up: Node['raft'], choice: number): void {
    const ids = [...this.#cluster.nodes.keys()]
    const some = (n: number) => ids.filter((_, at) => Math.floor(n / 2 ** at) % 2 === 1)
    const before = up.configuration
    const next = { voters: some(choice), outgoing: some(Math.floor(choice / 3)), learners: [] }
    const isAccepted = this.#propose(up, next)
    assert(!isAccepted || isValidTransition(before, next), 'accepted an invalid configuration change', before, next)
  }
}

function joint(configuration: Configuration, choice: number): Configuration {
  const { voters, learners } = configuration
  const leaving = voters.filter((_, at) => voters.length > 1 && at === choice % voters.length)
  const staying = voters.filter((id) => !leaving.includes(id))
  return { voters: [...staying, ...learners], outgoing: voters, learners: [] }
}

function oneVoterMoved(configuration: Configuration, choice: number): Configuration {
  const { voters, learners } = configuration
  const [learner, ...others] = learners
  if (learner !== undefined) return { voters: [...voters, learner], outgoing: [], learners: others }
  const at = choice % voters.length
  return { voters: voters.length > 2 ? voters.filter((_, n) => n !== at) : voters, outgoing: [], learners }
}
