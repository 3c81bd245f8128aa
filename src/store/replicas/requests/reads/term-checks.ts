import type { IncarnationId, LogIndex, NodeId, RangeId, ReplicaId } from '../../../../common/base/ids.js'
import type { Buggify, Clock, Metrics } from '../../../../common/base/ports.js'
import type { StoreOutbox } from '../../base/outbox.js'
import type { ReplicaTerm, TermCheckMessage, TermCheckReplyMessage } from '../../base/ports.js'
import type { PendingRead } from '../../replica/read-index-queue.js'
import type { Replica } from '../../replica/replica.js'

/** A check is late once it has taken this much longer than two round trips. A shorter pause is common on a busy node. */
const GRACE_MS = 20
/** A check is also late after this long, whatever the round trip was. */
const WAIT_MS_MAX = 500
const SWEEP_MS = 10
/** While there are reads, an empty check measures the round trip this often to a node that gets no other checks. */
const PROBE_MS = 100
/** The same for a node that does not answer. */
const SILENT_PROBE_MS = 1_000
/** The weight of a new sample in the moving average of a round trip. */
const SAMPLE_WEIGHT = 0.2

interface CheckedRead {
  readonly replica: Replica
  readonly read: PendingRead
  /** The commit index when the read arrived. The read may be served once it is applied. */
  readonly index: LogIndex
}

interface Check {
  readonly id: number
  readonly replicas: ReplicaTerm[]
  readonly reads: CheckedRead[]
  readonly sinceMs: number
}

/** A node that has voters of the ranges that this node leads. */
interface Peer {
  readonly node: NodeId
  /** Infinite until the node answers, and again once it is late. No read then waits for it. */
  roundTripMs: number
  askedAtMs: number
  /** The check that new reads join. They must not join one that was sent, because its answer may be older than they are. */
  unsent: Check | null
  /** Oldest first. */
  readonly sent: Check[]
  /** The last check that was given up. Its answer confirms nothing, but shows that the node is back. */
  late: Pick<Check, 'id' | 'sinceMs'> | null
}

interface TermChecksDeps {
  readonly clock: Clock
  readonly incarnation: IncarnationId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly outbox: Pick<StoreOutbox, 'message'>
  readonly metrics: Pick<Metrics, 'count'>
  readonly buggify: Buggify
  wake(): void
  onConfirmed(replica: Replica, read: PendingRead, index: LogIndex): void
  /** The read needs a round of heartbeats after all. */
  onUnconfirmed(replica: Replica, read: PendingRead): void
}

/**
 * Confirms the linearizable reads of all ranges with one message to the nearest voter's node (decision 0010).
 *
 * This is ReadIndex (thesis 6.4) for three voters. The leader and one other voter are a majority. If both are still in
 * the leader's term after a read has arrived, no later leader had been elected by then. Clocks only choose the voter,
 * and say when to give up. Neither side changes any Raft state, so a quiescent range stays so.
 */
export class TermChecks {
  readonly #deps: TermChecksDeps
  readonly #peers = new Map<NodeId, Peer>()
  #lastId = 0
  #waiting = 0
  #hasUnsent = false
  #isSweepArmed = false

  constructor(deps: TermChecksDeps) {
    this.#deps = deps
  }

  /** Reads that wait for an answer. */
  get waiting(): number {
    return this.#waiting
  }

  /** Adds a read at a leader to the next check. Returns false if the read needs a round of heartbeats. */
  maybeAdd(replica: Replica, read: PendingRead, nowMs: number): boolean {
    const { raft, range } = replica
    if (!raft.mayReadWithOneVoter) return false
    const voter = this.#nearestVoter(replica, nowMs)
    if (voter === null) return false
    const { replicas, reads } = this.#unsentCheck(voter.peer, nowMs)
    const last = replicas.at(-1)
    if (last?.range !== range || last.replica !== voter.id || last.term !== raft.term)
      replicas.push({ range, replica: voter.id, term: raft.term })
    reads.push({ replica, read, index: raft.commit })
    replica.reads.hold(read)
    this.#waiting++
    return true
  }

  /** Also starts the probes that are due. */
  #nearestVoter({ raft, descriptor }: Replica, nowMs: number): { id: ReplicaId; peer: Peer } | null {
    let nearest: { id: ReplicaId; peer: Peer } | null = null
    for (const { replica: id, node } of descriptor.replicas) {
      if (!raft.isFollowingVoter(id)) continue
      const peer = this.#peers.getOrInsertComputed(node, newPeer)
      const isAnswering = Number.isFinite(peer.roundTripMs)
      if (nowMs - peer.askedAtMs >= (isAnswering ? PROBE_MS : SILENT_PROBE_MS)) this.#unsentCheck(peer, nowMs)
      if (isAnswering && (nearest === null || peer.roundTripMs < nearest.peer.roundTripMs)) nearest = { id, peer }
    }
    return nearest
  }

  #unsentCheck(peer: Peer, nowMs: number): Check {
    if (peer.unsent !== null) return peer.unsent
    this.#lastId++
    this.#hasUnsent = true
    peer.askedAtMs = nowMs
    peer.unsent = { id: this.#lastId, replicas: [], reads: [], sinceMs: nowMs }
    return peer.unsent
  }

  /** Sends the new checks. Call it in each loop iteration, after the requests. */
  flush(): void {
    if (!this.#hasUnsent) return
    if (this.#deps.buggify('late round')) return this.#deps.wake()
    this.#hasUnsent = false
    for (const peer of this.#peers.values()) {
      const { unsent } = peer
      if (unsent === null) continue
      peer.unsent = null
      peer.sent.push(unsent)
      this.#deps.outbox.message(peer.node, { type: 'termCheck', id: unsent.id, replicas: unsent.replicas })
    }
    this.#armSweep()
  }

  /** Answers another node's check, which needs no loop iteration. `asker` is the incarnation of that node. */
  answer({ id, replicas }: TermCheckMessage, asker: IncarnationId): TermCheckReplyMessage {
    const refused = replicas.filter((each) => !this.#isInTerm(each) || this.#deps.buggify('term check refused'))
    return { type: 'termCheckReply', id, asker, refused: refused.map(({ range }) => range) }
  }

  #isInTerm({ range, replica, term }: ReplicaTerm): boolean {
    const local = this.#deps.replicas.get(range)
    return local?.id === replica && local.raft.term === term
  }

  onReply(from: NodeId, { id, asker, refused }: TermCheckReplyMessage): void {
    const peer = this.#peers.get(from)
    if (peer === undefined || asker !== this.#deps.incarnation) return
    if (peer.late?.id === id) {
      this.#measure(peer, peer.late.sinceMs)
      peer.late = null
    }
    const position = peer.sent.findIndex((each) => each.id === id)
    if (position < 0) return
    const { reads, sinceMs } = peer.sent.splice(position, 1)[0]!
    this.#measure(peer, sinceMs)
    if (refused.length === 0) return this.#settle(reads, 'confirmed')
    const ranges = new Set(refused)
    const byOutcome = Object.groupBy(reads, ({ replica }) => (ranges.has(replica.range) ? 'refused' : 'confirmed'))
    this.#settle(byOutcome.confirmed ?? [], 'confirmed')
    this.#settle(byOutcome.refused ?? [], 'refused')
  }

  #measure(peer: Peer, sinceMs: number): void {
    const sampleMs = this.#deps.clock.monotonicMs() - sinceMs
    if (Number.isFinite(peer.roundTripMs)) peer.roundTripMs += SAMPLE_WEIGHT * (sampleMs - peer.roundTripMs)
    else peer.roundTripMs = sampleMs
  }

  /** Gives up the checks of a node whose connection has closed, so that their reads do not wait until they are late. */
  abandon(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    this.#peers.delete(node)
    for (const check of [...peer.sent, peer.unsent]) this.#settle(check?.reads ?? [], 'unanswered')
  }

  abandonAll(): void {
    for (const node of this.#peers.keys()) this.abandon(node)
  }

  #settle(reads: readonly CheckedRead[], outcome: 'confirmed' | 'refused' | 'unanswered'): void {
    if (reads.length === 0) return
    this.#waiting -= reads.length
    this.#deps.metrics.count('term_check_reads_total', reads.length, outcome)
    for (const { replica, read, index } of reads) {
      replica.reads.unhold(read)
      if (outcome === 'confirmed') this.#deps.onConfirmed(replica, read, index)
      else this.#deps.onUnconfirmed(replica, read)
    }
  }

  /** One timer serves all checks, because nearly all of them are answered in time. */
  #armSweep(): void {
    if (this.#isSweepArmed) return
    this.#isSweepArmed = true
    this.#deps.clock.setTimer(SWEEP_MS, () => {
      this.#isSweepArmed = false
      const nowMs = this.#deps.clock.monotonicMs()
      for (const peer of this.#peers.values()) {
        this.#giveUpLate(peer, nowMs)
        if (peer.sent.length > 0) this.#armSweep()
      }
    })
  }

  #giveUpLate(peer: Peer, nowMs: number): void {
    const waitMs = Math.min(2 * peer.roundTripMs + GRACE_MS, WAIT_MS_MAX)
    const [oldest] = peer.sent
    if (oldest === undefined || nowMs - oldest.sinceMs <= waitMs) return
    // Answers come in order, so the later checks would be late too, unless this one was lost.
    const checks = peer.sent.splice(0)
    const { id, sinceMs } = checks.at(-1)!
    peer.late = { id, sinceMs }
    peer.roundTripMs = Number.POSITIVE_INFINITY
    for (const { reads } of checks) this.#settle(reads, 'unanswered')
  }
}

function newPeer(node: NodeId): Peer {
  const never = Number.POSITIVE_INFINITY
  return { node, roundTripMs: never, askedAtMs: -never, unsent: null, sent: [], late: null }
}
