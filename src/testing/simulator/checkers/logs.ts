import { crc32 } from 'node:zlib'
import type { LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { Entry } from '../../../store/raft/types.js'
import type { Checkpoint, RecoveredRange, Wal, WalItem } from '../../../store/storage/types.js'
import type { Violations } from './violations.js'

/** A model of one node's Raft log for one range. */
interface LogModel {
  /** Term by index; terms of truncated entries remain. */
  readonly terms: Term[]
  /** The last synced index. */
  syncedLast: LogIndex
  /** The durable truncation point. The entries up to this index are covered by a durable state. */
  base: LogIndex
  /** The newest durable checkpoint: the WAL record that says up to which entry the replica's state is on disk. */
  checkpoint: Checkpoint | null
}

interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * Keeps a model of every node's Raft logs, built from its WAL writes, and checks that:
 *
 * - logs match (thesis 3.2). Wherever an index and term are written, the entry and its predecessor's term must be the
 *   same. By induction, all earlier entries are then equal too.
 * - no committed entry is overwritten.
 * - everything that was synced still exists after a restart.
 */
export class LogChecker {
  readonly #violations: Violations
  /** For each range, a fingerprint of each entry and of the term before it, by (index, term). */
  readonly #entries = new Map<RangeId, Map<number, number>>()
  readonly #models = new Map<NodeId, Map<RangeId, LogModel>>()
  /**
   * The logs that nodes had made durable and then lost. A node can lose several, for example if its disk is first
   * rolled back and then wiped.
   */
  readonly #lostLogs = new Map<NodeId, Map<RangeId, LogModel[]>>()
  readonly #minReplicaIds = new Map<NodeId, Map<RangeId, ReplicaId>>()
  /** The minimum replica ids whose tombstones are already durable. */
  readonly #durableMinReplicaIds = new Map<NodeId, Map<RangeId, ReplicaId>>()
  /** The minimum replica ids whose tombstones were dropped. They still apply. */
  readonly #forgotten = new Map<NodeId, Map<RangeId, ReplicaId>>()
  readonly #committed: (range: RangeId, index: LogIndex) => Term | null
  readonly #onTombstone: (node: NodeId, range: RangeId, lowest: ReplicaId) => void

  /**
   * @param committed Returns the term of the committed entry at an index, or null if none is known.
   * @param onTombstone Called when a node deletes a replica that has a state. A replica with only a log is not
   * reported: a child range gets its state when the split is replayed on its parent's state, so if that state is lost,
   * the child's log is useless (see test/sim/seeds/child-of-lost-parent.json).
   */
  constructor(
    violations: Violations,
    committed: (range: RangeId, index: LogIndex) => Term | null = () => null,
    onTombstone: (node: NodeId, range: RangeId, lowest: ReplicaId) => void = () => {},
  ) {
    this.#violations = violations
    this.#committed = committed
    this.#onTombstone = onTombstone
  }

  /** Whether the node durably has this entry, or a state that includes it. */
  isDurable(node: NodeId, range: RangeId, position: LogPosition): boolean {
    return hasDurableEntry(this.#models.get(node)?.get(range), position)
  }

  /** Like `isDurable`, but also true if the node has since lost the entry. */
  wasDurable(node: NodeId, range: RangeId, position: LogPosition): boolean {
    const lostLogs = this.#lostLogs.get(node)?.get(range) ?? []
    return this.isDurable(node, range, position) || lostLogs.some((model) => hasDurableEntry(model, position))
  }

  /** The newest durable checkpoint of each range on this node. */
  checkpoints(node: NodeId): readonly Checkpoint[] {
    return [...(this.#models.get(node)?.values() ?? [])].flatMap(({ checkpoint }) => checkpoint ?? [])
  }

  /** The lowest replica id of the range that is still allowed on this node. */
  minReplicaId(node: NodeId, range: RangeId): ReplicaId {
    return this.#minReplicaIds.get(node)?.get(range) ?? (0 as ReplicaId)
  }

  /** Records that a node starts writing `items` to its WAL. Returns a function to call once they are durable. */
  onWalWrite(node: NodeId, items: readonly WalItem[]): () => void {
    const written: { model: LogModel; last: LogIndex }[] = []
    const checkpoints: { model: LogModel; checkpoint: Checkpoint }[] = []
    const tombstones = items.filter((item) => item.kind === 'tombstone')
    for (const tombstone of tombstones) this.#applyTombstone(node, tombstone)
    for (const item of items) {
      if (item.kind === 'merges') for (const range of item.forgotten) this.#forget(node, range)
      if (item.kind === 'checkpoint') {
        const { range, checkpoint } = item
        this.#violations.require(
          checkpoint.replica >= (this.#forgotten.get(node)?.get(range) ?? 0),
          () =>
            `node ${node} created replica ${checkpoint.replica} of range ${range} again after dropping its tombstone`,
        )
        const model = this.#modelOf(node, range)
        this.#truncate(model, checkpoint.truncated)
        checkpoints.push({ model, checkpoint })
      }
      if (item.kind !== 'entries' || item.entries.length === 0) continue
      const model = this.#modelOf(node, item.range)
      for (const entry of item.entries) this.#appendEntry(node, item.range, model, entry)
      written.push({ model, last: item.entries.at(-1)!.index })
    }
    return () => {
      for (const { range, minReplicaId } of tombstones)
        rangesOfNode(this.#durableMinReplicaIds, node).set(range, minReplicaId)
      for (const { model, checkpoint } of checkpoints) {
        model.checkpoint = checkpoint
        model.base = checkpoint.truncated.index
        model.syncedLast = Math.max(model.syncedLast, model.base) as LogIndex
      }
      // Entries that were replaced during the sync do not count.
      for (const { model, last } of written) model.syncedLast = Math.min(last, model.terms.length - 1) as LogIndex
    }
  }

  #forget(node: NodeId, range: RangeId): void {
    const lowest = this.#durableMinReplicaIds.get(node)?.get(range)
    if (lowest !== undefined) rangesOfNode(this.#forgotten, node).set(range, lowest)
    this.#durableMinReplicaIds.get(node)?.delete(range)
    this.#models.get(node)?.delete(range)
  }

  #applyTombstone(node: NodeId, { range, minReplicaId }: { range: RangeId; minReplicaId: ReplicaId }): void {
    const state = this.#models.get(node)?.get(range)?.checkpoint
    if (state != null && state.storages.length > 0 && !state.isInvalidated) this.#onTombstone(node, range, minReplicaId)
    this.#models.get(node)?.delete(range)
    rangesOfNode(this.#minReplicaIds, node).set(range, minReplicaId)
  }

  /**
   * Handles an installed snapshot. If the log does not contain the snapshot's last entry, it restarts after that entry.
   */
  #truncate(model: LogModel, { index, term }: { index: LogIndex; term: Term }): void {
    if (index === 0 || model.terms[index] === term) return
    model.terms.length = index
    model.terms[index] = term
    model.syncedLast = Math.min(model.syncedLast, index - 1) as LogIndex
  }

  /** The node's disk was replaced by an empty one. */
  onDiskWiped(node: NodeId): void {
    for (const [range, model] of this.#models.get(node) ?? []) this.#recordLostLog(node, range, model)
    this.#models.delete(node)
    this.#minReplicaIds.delete(node)
    this.#durableMinReplicaIds.delete(node)
    this.#forgotten.delete(node)
  }

  #recordLostLog(node: NodeId, range: RangeId, model: LogModel): void {
    rangesOfNode(this.#lostLogs, node).getOrInsert(range, []).push(model)
  }

  /** Checks that everything that was synced is still there when a node reopens its WAL. */
  onWalOpened(node: NodeId, log: Wal): void {
    const before = this.#models.get(node)
    this.#models.delete(node)
    for (const [range, recovered] of log.recovered) this.#loadRecovered({ node, range, recovered, log })
    this.#checkTombstonesSurvived(node, log)
    for (const [range, model] of before ?? []) {
      const { terms, syncedLast } = model
      const recovered = log.recovered.get(range)
      // The node has noticed that it may have lost votes, and never uses that replica id again.
      if (recovered?.hasLostData === true) {
        this.#recordLostLog(node, range, model)
        continue
      }
      this.#checkCheckpointSurvived(node, range, model.checkpoint, recovered?.checkpoint ?? null)
      const after = this.#modelOf(node, range)
      for (let index = 1; index <= syncedLast; index++) {
        // Entries up to the truncation point are not needed any more.
        if (after.terms[index] === undefined && index <= after.base) continue
        const same = after.terms[index] === terms[index]
        const message = () =>
          `node ${node} lost synced entry ${index} of range ${range}: term ${terms[index]}, now ${after.terms[index]}`
        if (!this.#violations.require(same, message)) return
      }
    }
  }

  /** Removed replica ids must stay removed. */
  #checkTombstonesSurvived(node: NodeId, log: Wal): void {
    for (const [range, lowest] of this.#durableMinReplicaIds.get(node) ?? []) {
      const now = log.tombstones.get(range) ?? 0
      this.#violations.require(
        now >= lowest,
        () =>
          `node ${node} restarted with a minimum replica id of ${now} for range ${range}; it had made ${lowest} durable`,
      )
    }
  }

  /** Everything that was applied in the last durable checkpoint must be applied after a restart. */
  #checkCheckpointSurvived(node: NodeId, range: RangeId, before: Checkpoint | null, now: Checkpoint | null): void {
    if (before === null || (now !== null && now.replica !== before.replica)) return
    const applied = now?.applied.index ?? 0
    this.#violations.require(
      applied >= before.applied.index,
      () => `node ${node} restarted range ${range} at entry ${applied}; it had made ${before.applied.index} durable`,
    )
  }

  #loadRecovered({
    node,
    range,
    recovered,
    log,
  }: {
    node: NodeId
    range: RangeId
    recovered: RecoveredRange
    log: Wal
  }): void {
    const model = this.#modelOf(node, range)
    const truncated = recovered.checkpoint?.truncated
    if (truncated !== undefined) {
      model.terms[truncated.index] = truncated.term
      model.base = truncated.index
    }
    model.checkpoint = recovered.checkpoint
    // After data loss the log may have gaps, so it is not read.
    if (recovered.hasLostData) return
    const reader = log.reader(range)
    for (let index = (truncated?.index ?? 0) + 1; index <= recovered.lastIndex; index++) {
      model.terms[index] = reader.term(index as LogIndex)
    }
    model.syncedLast = recovered.lastIndex
  }

  #appendEntry(node: NodeId, range: RangeId, model: LogModel, entry: Entry): void {
    const { index, term } = entry
    const { terms } = model
    const previous = index === 1 ? 0 : (terms[index - 1] ?? -1)
    this.#violations.require(previous >= 0, () => `node ${node} wrote entry ${index} of range ${range} after a gap`)
    this.#checkOverwrite({ node, range, model, index, term })
    terms.length = index
    terms[index] = term
    model.syncedLast = Math.min(model.syncedLast, index - 1) as LogIndex
    const entries = this.#entriesOf(range)
    // Pack index and term into one map key. Simulated terms stay far below 2^20.
    const name = index * 2 ** 20 + term
    const fingerprint = crc32(`${previous}/${entry.timestamp}/${entry.kind}`, crc32(entry.payload))
    const known = entries.get(name)
    if (known === undefined) entries.set(name, fingerprint)
    else {
      const message = () =>
        `node ${node} wrote a different entry ${index} of term ${term} in range ${range} than others did`
      this.#violations.require(known === fingerprint, message)
    }
  }

  /** Writing an entry overwrites the log from its index on. Checks that no overwritten entry is committed. */
  #checkOverwrite({
    node,
    range,
    model,
    index,
    term,
  }: { node: NodeId; range: RangeId; model: LogModel } & LogPosition): void {
    const { terms } = model
    for (let at = index as number; at < terms.length; at++) {
      const dropped = terms[at]
      if (dropped === undefined || (at === index && dropped === term)) continue
      this.#violations.require(
        this.#committed(range, at as LogIndex) !== dropped,
        () => `node ${node} replaced entry ${at} of term ${dropped} of range ${range}, which is committed`,
      )
    }
  }

  #entriesOf(range: RangeId): Map<number, number> {
    return this.#entries.getOrInsertComputed(range, () => new Map())
  }

  #modelOf(node: NodeId, range: RangeId): LogModel {
    const create = () => ({ terms: [], syncedLast: 0 as LogIndex, base: 0 as LogIndex, checkpoint: null })
    return rangesOfNode(this.#models, node).getOrInsertComputed(range, create)
  }
}

function rangesOfNode<T>(nodes: Map<NodeId, Map<RangeId, T>>, node: NodeId): Map<RangeId, T> {
  return nodes.getOrInsertComputed(node, () => new Map())
}

function hasDurableEntry(model: LogModel | undefined, { index, term }: LogPosition): boolean {
  if (model === undefined) return false
  return index <= model.base || (index <= model.syncedLast && model.terms[index] === term)
}
