import type { Descriptor } from '../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, Term } from '../../../common/base/ids.js'
import type { AppliedEntry } from '../../../store/kv/state-machine.js'
import type { PeerMessage } from '../../../store/replicas/base/ports.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import type { StateGap, Wal, WalItem } from '../../../store/storage/types.js'
import { AppliedChecker, type AppliedState } from './applied.js'
import { CheckpointedStateChecker } from './checkpointed-state.js'
import { DurabilityChecker } from './durability.js'
import { checkEntrySizes } from './entry-sizes.js'
import { LeaderChecker } from './leaders.js'
import { LockTableChecker } from './lock-tables.js'
import { LogChecker } from './logs.js'
import { MergeChecker } from './merges.js'
import { MoveChecker } from './moves.js'
import { QueueChecker } from './queues.js'
import { ReadReplyChecker } from './read-replies.js'
import { RecordsModel } from './records.js'
import { RetentionChecker, type RetentionTimes } from './retention.js'
import { SessionTableChecker } from './session-tables.js'
import { SessionChecker } from './sessions.js'
import { findGapOrOverlap, findOverlap } from './spans.js'
import { TermChecker } from './terms.js'
import { Violations } from './violations.js'
import { WriteAheadChecker } from './write-ahead.js'

interface ClusterCheckersDeps {
  readonly retention: RetentionTimes
  readonly entryBytesMax: number
  /** Virtual time in milliseconds. */
  nowMs(): number
  /** Called at the first violation. */
  onFirstViolation(): void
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
  readonly readReplies: ReadReplyChecker
  readonly queues: QueueChecker
  readonly merges: MergeChecker
  readonly #moves: MoveChecker
  readonly #terms: TermChecker
  readonly #sessions: SessionChecker
  readonly #tables: SessionTableChecker
  readonly #lockTables: LockTableChecker
  readonly #writeAhead: WriteAheadChecker
  readonly #checkpointedState: CheckpointedStateChecker
  readonly retention: RetentionChecker
  readonly #deps: ClusterCheckersDeps

  constructor(deps: ClusterCheckersDeps) {
    this.#deps = deps
    this.violations = new Violations(() => deps.onFirstViolation())
    this.leaders = new LeaderChecker(this.violations, (leader) => this.#checkLeaderCompleteness(leader))
    this.applied = new AppliedChecker(this.violations)
    this.logs = new LogChecker(
      this.violations,
      (range, index) => this.applied.termAt(range, index),
      (node, range, lowest) => {
        this.durability.onTombstone(node, range, lowest)
        // The node may get a new replica of this range later.
        this.applied.onRestart(node, range)
        this.#tables.onRestart(node, range)
      },
    )
    this.durability = new DurabilityChecker(this.violations, this.logs)
    this.records = new RecordsModel(this.violations)
    this.readReplies = new ReadReplyChecker(this.violations, this.records)
    this.queues = new QueueChecker(this.violations)
    this.merges = new MergeChecker(this.violations, this.records)
    this.#moves = new MoveChecker(this.violations)
    this.#terms = new TermChecker(this.violations)
    this.#sessions = new SessionChecker(this.violations)
    this.#tables = new SessionTableChecker(this.violations)
    this.#lockTables = new LockTableChecker(this.violations)
    this.#writeAhead = new WriteAheadChecker(this.violations, this.logs)
    this.#checkpointedState = new CheckpointedStateChecker(this.violations, this)
    this.retention = new RetentionChecker(this.violations, deps.retention, deps.nowMs)
  }

  onWalOpened(node: NodeId, log: Wal): void {
    this.logs.onWalOpened(node, log)
    for (const [range, { hasLostData }] of log.recovered) if (hasLostData) this.durability.onDataLost(node, range)
    this.applied.onRestart(node)
    this.#tables.onRestart(node)
  }

  /** Records that a node starts writing `items` to its WAL. Returns a function to call once they are durable. */
  onWalWrite(node: NodeId, items: readonly WalItem[]): () => void {
    checkEntrySizes(this.violations, items, this.#deps.entryBytesMax)
    return this.logs.onWalWrite(node, items)
  }

  /** The node's disk was replaced by an empty one. */
  onDiskWiped(node: NodeId): void {
    this.durability.onDataLost(node)
    this.logs.onDiskWiped(node)
  }

  onSent(node: NodeId, messages: readonly PeerMessage[]): void {
    // Recovery from a lost quorum may discard committed entries, which invalidates the checkers' models.
    if (messages.some(({ type }) => type === 'recovered')) this.violations.disableCheckers()
    this.leaders.onSent(node, messages)
    this.#terms.onSent(messages)
    this.#moves.onSent(node, messages)
  }

  onApplied(node: NodeId, replica: Replica, applied: AppliedEntry): AppliedState {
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
    const isFirst = this.applied.onApplied(node, state)
    if (isFirst) {
      this.#onFirstApplied(state, bookkeeping.descriptor, applied)
      const { gcThreshold: history, expiryThreshold: sessions } = bookkeeping
      this.retention.onApplied(state, { history, sessions }, applied.hasAbsorbed)
      const absorbed = this.merges.onApplied(bookkeeping, applied.hasAbsorbed)
      if (absorbed !== null) this.durability.onAbsorbed(absorbed)
    }
    if (this.applied.isTampered(node, state)) return state
    this.#tables.checkIfNew(node, replica)
    this.#lockTables.onApplied(node, replica, isFirst)
    return state
  }

  #onFirstApplied(state: AppliedState, descriptor: Descriptor, applied: AppliedEntry): void {
    const { range, index, term, digest } = state
    this.durability.onCommitted({ index, term, descriptor })
    this.#moves.onApplied(descriptor, applied)
    this.#sessions.onApplied({ range, index }, applied.changeLog)
    this.#tables.onApplied({ range, index }, applied)
    this.#writeAhead.onApplied(state, applied.records)
    this.records.onApplied(range, applied, digest)
    if (applied.split !== null) this.durability.onSplit(descriptor, applied.split.bookkeeping.descriptor)
  }

  /** A node writes records to its state database. */
  onStateWrite(node: NodeId, replicas: readonly Replica[], keys: readonly Uint8Array[]): void {
    this.#writeAhead.onStateWrite(node, replicas, keys)
  }

  /** A node deletes records from its state database. */
  onStateDelete(node: NodeId, keys: readonly Uint8Array[], gaps: readonly StateGap[]): void {
    this.#checkpointedState.onStateDelete(node, keys, gaps)
  }

  /** Checks the session table of a replica that has nothing left to apply. */
  checkSessionTable(node: NodeId, replica: Replica): void {
    this.#tables.check(node, replica)
  }

  checkNoOverlap(node: NodeId, descriptors: readonly Descriptor[]): void {
    const problem = findOverlap(descriptors)
    this.violations.require(problem === null, () => `on node ${node} ${problem}`)
  }

  checkKeySpaceCovered(descriptors: readonly Descriptor[]): void {
    const problem = findGapOrOverlap(descriptors)
    this.violations.require(problem === null, () => `the spans do not partition the keys: ${problem}`)
  }

  /**
   * Leader completeness (thesis 3.2): a new leader has every entry committed in earlier terms. It is enough to check
   * the last of them, as log matching covers the entries before.
   */
  #checkLeaderCompleteness({ node, range, term }: { node: NodeId; range: RangeId; term: Term }): void {
    const last = this.applied.lastBefore(range, term)
    if (last === undefined) return
    const found = this.#deps.termAt(node, range, last.index)
    this.violations.require(
      found === null || found === last.term,
      () =>
        `node ${node} leads range ${range} in term ${term} without entry ${last.index} of term ${last.term} (it has ${found})`,
    )
  }
}
