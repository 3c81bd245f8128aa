import type { Descriptor } from '../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, Term } from '../../../common/base/ids.js'
import type { AppliedEntry } from '../../../store/kv/types.js'
import type { PeerMessage } from '../../../store/replicas/ports.js'
import type { Replica } from '../../../store/replicas/replica.js'
import type { WalItem, Wal } from '../../../store/storage/types.js'
import { AnswerChecker } from './answers.js'
import { AppliedChecker, type AppliedState } from './applied.js'
import { DurabilityChecker } from './durability.js'
import { checkEntrySizes } from './entry-sizes.js'
import { FloorChecker, type KeptFor } from './floors.js'
import { KeptStateChecker } from './kept-states.js'
import { LeaderChecker } from './leaders.js'
import { LogChecker } from './logs.js'
import { MoveChecker } from './moves.js'
import { QueueChecker } from './queues.js'
import { RecordsModel } from './records.js'
import { SessionTableChecker } from './session-tables.js'
import { SessionChecker } from './sessions.js'
import { overlapFault, partitionFault } from './spans.js'
import { StateOrderChecker } from './state-order.js'
import { TermChecker } from './terms.js'
import { Violations } from './violations.js'

interface Parts {
  readonly kept: KeptFor
  readonly entryBytesMax: number
  /** Virtual time in milliseconds. */
  nowMs(): number
  /** Called at the first violation. */
  onFirst(): void
  /** Returns the term of an entry in a node's Raft log, durable or not, or null if the log does not contain it. */
  termAt(node: NodeId, range: RangeId, index: LogIndex): Term | null
}

/**
 * Owns all invariant checkers of a simulated cluster, and forwards to them what the nodes send, write and apply. Each
 * checker's class documents the guarantee that it checks.
 */
export class ClusterCheckers {
  readonly violations: Violations
  readonly leaders: LeaderChecker
  readonly logs: LogChecker
  readonly applied: AppliedChecker
  readonly durability: DurabilityChecker
  readonly records: RecordsModel
  readonly answers: AnswerChecker
  readonly queues: QueueChecker
  readonly #moves: MoveChecker
  readonly #terms: TermChecker
  readonly #sessions: SessionChecker
  readonly #tables: SessionTableChecker
  readonly #order: StateOrderChecker
  readonly #kept: KeptStateChecker
  readonly floors: FloorChecker
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
    this.violations = new Violations(() => parts.onFirst())
    this.leaders = new LeaderChecker(this.violations, (leader) => this.#isComplete(leader))
    this.applied = new AppliedChecker(this.violations)
    this.logs = new LogChecker(
      this.violations,
      (range, index) => this.applied.termAt(range, index),
      (node, range, lowest) => {
        this.durability.tombstoned(node, range, lowest)
        // The node may get a new replica of this range later.
        this.applied.restarted(node, range)
        this.#tables.restarted(node, range)
      },
    )
    this.durability = new DurabilityChecker(this.violations, this.logs)
    this.records = new RecordsModel(this.violations)
    this.answers = new AnswerChecker(this.violations, this.records)
    this.queues = new QueueChecker(this.violations)
    this.#moves = new MoveChecker(this.violations)
    this.#terms = new TermChecker(this.violations)
    this.#sessions = new SessionChecker(this.violations)
    this.#tables = new SessionTableChecker(this.violations)
    this.#order = new StateOrderChecker(this.violations, this.logs)
    this.#kept = new KeptStateChecker(this.violations, this)
    this.floors = new FloorChecker(this.violations, parts.kept, parts.nowMs)
  }

  opened(node: NodeId, log: Wal): void {
    this.logs.reopened(node, log)
    for (const [range, { hasLostData }] of log.recovered) if (hasLostData) this.durability.forgot(node, range)
    this.applied.restarted(node)
    this.#tables.restarted(node)
  }

  /** Records that a node starts writing `items` to its WAL. Returns a function to call once they are durable. */
  wrote(node: NodeId, items: readonly WalItem[]): () => void {
    checkEntrySizes(this.violations, items, this.#parts.entryBytesMax)
    return this.logs.wrote(node, items)
  }

  /** The node's disk was replaced by an empty one. */
  wiped(node: NodeId): void {
    this.durability.forgot(node)
    this.logs.forget(node)
  }

  sent(node: NodeId, messages: readonly PeerMessage[]): void {
    // Recovery from a lost quorum may discard committed entries, which invalidates the checkers' models.
    if (messages.some(({ type }) => type === 'recovered')) this.violations.waive()
    this.leaders.sent(node, messages)
    this.#terms.sent(messages)
    this.#moves.sent(node, messages)
  }

  appliedBy(node: NodeId, replica: Replica, applied: AppliedEntry): AppliedState {
    const { bookkeeping } = replica.machine
    const state: AppliedState = {
      range: replica.range,
      index: replica.applied,
      term: replica.appliedTerm,
      clock: bookkeeping.clock,
      digest: bookkeeping.digest,
      generation: bookkeeping.descriptor.generation,
      incarnation: replica.stateEpoch,
    }
    if (this.applied.applied(node, state)) {
      this.#appliedFirst(state, bookkeeping.descriptor, applied)
      const { collectionFloor: history, sessionFloor: sessions } = bookkeeping
      this.floors.applied(state, { history, sessions })
    }
    if (!this.applied.isAltered(node, state)) this.#tables.maybeLook(node, replica)
    return state
  }

  #appliedFirst(state: AppliedState, descriptor: Descriptor, applied: AppliedEntry): void {
    const { range, index, term, digest } = state
    this.durability.committed({ index, term, descriptor })
    this.#moves.applied(descriptor, applied)
    this.#sessions.applied({ range, index }, applied.journal)
    this.#tables.applied({ range, index }, applied)
    this.#order.applied({ range, index, term }, applied.records)
    this.records.applied(range, applied, digest)
    if (applied.split !== null) this.durability.split(descriptor, applied.split.bookkeeping.descriptor)
  }

  /** A node writes records to its state database. */
  stored(node: NodeId, replicas: readonly Replica[], keys: readonly Uint8Array[]): void {
    this.#order.stored(node, replicas, keys)
  }

  /** A node deletes records from its state database. */
  deletes(node: NodeId, keys: readonly Uint8Array[]): void {
    this.#kept.deletes(node, keys)
  }

  /** Checks the session table of a replica that has nothing left to apply. */
  remembers(node: NodeId, replica: Replica): void {
    this.#tables.look(node, replica)
  }

  spansOf(node: NodeId, descriptors: readonly Descriptor[]): void {
    const fault = overlapFault(descriptors)
    this.violations.require(fault === null, () => `on node ${node} ${fault}`)
  }

  partition(descriptors: readonly Descriptor[]): void {
    const fault = partitionFault(descriptors)
    this.violations.require(fault === null, () => `the spans do not partition the keys: ${fault}`)
  }

  /**
   * Leader completeness (thesis 3.2): a new leader has every entry committed in earlier terms. It is enough to check
   * the last of them, as log matching covers the entries before.
   */
  #isComplete({ node, range, term }: { node: NodeId; range: RangeId; term: Term }): void {
    const last = this.applied.lastBefore(range, term)
    if (last === undefined) return
    const found = this.#parts.termAt(node, range, last.index)
    this.violations.require(
      found === null || found === last.term,
      () =>
        `node ${node} leads range ${range} in term ${term} without entry ${last.index} of term ${last.term} (it has ${found})`,
    )
  }
}
