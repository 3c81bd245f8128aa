import { assert } from '../../../src/common/base/assert.js'
import type { LogIndex, ReplicaId, Term } from '../../../src/common/base/ids.js'
import type { Entry, Message, Ready } from '../../../src/store/raft/types.js'
import type { Cluster, ClusterEvents } from './cluster.js'
import type { LeaseChecker } from './leases.js'
import type { Node, Snapshot } from './node.js'

/**
 * Checks Raft's five safety properties (thesis figure 3.2). Also checks that there is one vote per term, that only
 * synced entries are acknowledged, that only entries synced by a majority are committed, and that reads are
 * linearizable. It observes only the replicas' outputs: what they send, write and apply.
 */
export class SafetyChecker implements ClusterEvents {
  cluster: Cluster | null = null
  /** Set if the clocks of all nodes run at the same speed. */
  leases: LeaseChecker | null = null
  readonly #leaderOf = new Map<Term, ReplicaId>()
  readonly #voteOf = new Map<string, ReplicaId>()
  /** Every entry by index and term; it must be the same everywhere and for ever. */
  readonly #entries = new Map<string, { readonly entry: Entry; readonly previousTerm: number }>()
  /** Each replica's log, reconstructed from its `Ready` outputs. */
  readonly #logs = new Map<ReplicaId, Entry[]>()
  readonly committed: Entry[] = []
  /** For each committed entry, the term of the leader that committed it. */
  readonly #committedIn: Term[] = []
  readonly #minReadIndex = new Map<number, LogIndex>()
  readsConfirmed = 0
  snapshotsRestored = 0

  started(node: Node): void {
    this.leases?.started(node)
    this.#logs.set(node.id, [...node.disk.log])
  }

  readBegins(context: number): void {
    this.#minReadIndex.set(context, this.committed.length as LogIndex)
  }

  sent(message: Message): void {
    if (message.type === 'appendAccepted') this.#checkAcknowledgement(message.from, message.matchIndex)
    if (message.type !== 'voteReply' || !message.granted) return
    const key = `${message.from} in ${message.term}`
    const other = this.#voteOf.get(key)
    assert(other === undefined || other === message.to, 'two votes in a term', key, other, message.to)
    assert(this.#node(message.from).disk.state !== null, 'an uninitialized replica voted', key)
    this.#voteOf.set(key, message.to)
  }

  ready(node: Node, ready: Ready): void {
    const isLeader = node.raft.role === 'leader'
    const log = this.#logs.get(node.id)!
    if (ready.restored !== null) this.#restart(log, ready.restored)
    for (const entry of ready.entries) {
      if (isLeader && entry.term === node.raft.term) {
        assert(entry.index === log.length + 1, 'leader append-only', node.id, entry.index)
      }
      log.length = entry.index - 1
      this.#checkLogMatching(entry, log.at(-1)?.term ?? 0)
      log.push(entry)
    }
    for (const { context, index } of ready.reads) {
      assert(index >= this.#minReadIndex.get(context)!, 'a stale read', context, index, this.#minReadIndex.get(context))
      this.readsConfirmed += 1
    }
    this.stateChanged(node)
  }

  stateChanged(node: Node): void {
    if (node.maybeRaft === null) return
    const { role, term, commit } = node.maybeRaft
    if (role === 'leader') {
      const other = this.#leaderOf.get(term)
      assert(other === undefined || other === node.id, 'election safety', term, other, node.id)
      if (other === undefined) {
        this.#leaderOf.set(term, node.id)
        this.#checkCompleteness(node, 0)
        this.leases?.elected(node, this.cluster!.leaders)
      }
    }
    this.leases?.stateChanged(node)
    if (commit > this.committed.length) this.#checkCommit(node, this.#leaderOf.get(term) === node.id)
  }

  applied(node: Node, entries: readonly Entry[]): void {
    this.stateChanged(node)
    for (const entry of entries) {
      assert(this.committed[entry.index - 1] === entry, 'state machine safety', node.id, entry.index)
    }
  }

  restored(node: Node, { state }: Snapshot): void {
    this.snapshotsRestored += 1
    this.applied(node, state.applied)
  }

  #node(id: ReplicaId): Node {
    return this.cluster!.nodes.get(id)!
  }

  /** Entries after this position are kept only if the log had the entry at the position. */
  #restart(log: Entry[], at: { index: LogIndex; term: Term }): void {
    const behind = log[at.index - 1]?.term === at.term ? log.slice(at.index) : []
    log.splice(0, log.length, ...this.committed.slice(0, at.index), ...behind)
  }

  #checkAcknowledgement(from: ReplicaId, matchIndex: LogIndex): void {
    const { disk } = this.#node(from)
    const acknowledged = this.#logs.get(from)![matchIndex - 1]
    const isThere = matchIndex === 0 || (acknowledged !== undefined && disk.has(acknowledged))
    assert(isThere, 'acknowledged an unsynced entry', from, matchIndex)
  }

  #checkLogMatching(entry: Entry, previousTerm: number): void {
    const key = `${entry.index} of ${entry.term}`
    const known = this.#entries.get(key)
    if (known === undefined) {
      this.#entries.set(key, { entry, previousTerm })
    } else {
      const isSame = known.entry.payload === entry.payload && known.entry.timestamp === entry.timestamp
      assert(isSame && known.previousTerm === previousTerm, 'log matching', key, known.previousTerm, previousTerm)
    }
  }

  #checkCommit(node: Node, isLeader: boolean): void {
    assert(isLeader, 'a follower committed an entry before any leader', node.id)
    const from = this.committed.length
    for (let index = from + 1; index <= node.raft.commit; index += 1) {
      const [entry] = node.raft.committedEntries({ from: index as LogIndex, bytesMax: 0 })
      this.committed.push(entry!)
      this.#committedIn.push(node.raft.term)
    }
    // Thesis 3.6.2: an entry of an earlier term is committed only by a later one of the leader's own term, not by being
    // on a majority.
    assert(
      this.committed.at(-1)!.term === node.raft.term,
      'committed by counting copies of an older term',
      node.id,
      from + 1,
    )
    const { voters, outgoing } = node.raft.configuration
    for (const entry of this.committed.slice(from)) {
      for (const set of outgoing.length > 0 ? [voters, outgoing] : [voters]) {
        const copies = set.filter((id) => this.#node(id).disk.has(entry)).length
        assert(copies * 2 > set.length, 'committed without a majority on disk', entry.index, copies)
      }
    }
    for (const other of this.cluster!.leaders)
      if (other.raft.term > node.raft.term) this.#checkCompleteness(other, from)
  }

  /**
   * Only entries committed in earlier terms count: a leader may notice its election late, when others have already
   * committed entries in later terms.
   */
  #checkCompleteness(leader: Node, from: number): void {
    const log = this.#logs.get(leader.id)!
    for (const { index, term } of this.committed.slice(from)) {
      if (this.#committedIn[index - 1]! >= leader.raft.term) return
      assert(log[index - 1]?.term === term, 'leader completeness', leader.id, index)
    }
  }
}
