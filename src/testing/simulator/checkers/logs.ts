import { crc32 } from 'node:zlib'
import type { LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { Entry } from '../../../store/raft/types.js'
import type { Checkpoint, WalItem, Wal, RecoveredRange } from '../../../store/storage/types.js'
import type { Violations } from './violations.js'

/** A model of one node's Raft log for one range. */
interface Copy {
  /** Term by index; terms of truncated entries remain. */
  readonly terms: Term[]
  /** The last synced index. */
  syncedLast: LogIndex
  /** The durable truncation point. The entries up to this index are covered by a durable state. */
  base: LogIndex
  /** The newest durable checkpoint. */
  checkpoint: Checkpoint | null
}

interface Place {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * Log matching (thesis 3.2): two entries with the same index and term are equal, and so are all entries before them. So
 * each entry, together with the term of the one before, must be the same wherever it is written. Also checks that
 * synced data still exists after a crash.
 */
export class LogChecker {
  readonly #violations: Violations
  /** For each range, a fingerprint of each entry and of the term before it, by (index, term). */
  readonly #entries = new Map<RangeId, Map<number, number>>()
  readonly #copies = new Map<NodeId, Map<RangeId, Copy>>()
  /**
   * The logs that nodes had made durable and then lost. A node can lose several, for example if its disk is first
   * rolled back and then wiped.
   */
  readonly #forgotten = new Map<NodeId, Map<RangeId, Copy[]>>()
  readonly #lowest = new Map<NodeId, Map<RangeId, ReplicaId>>()
  /** The minimum replica ids whose tombstones are already durable. */
  readonly #buriedFor = new Map<NodeId, Map<RangeId, ReplicaId>>()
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
  holds(node: NodeId, range: RangeId, place: Place): boolean {
    return isHeld(this.#copies.get(node)?.get(range), place)
  }

  /** Like `isDurable`, but also true if the node has since lost the entry. */
  held(node: NodeId, range: RangeId, place: Place): boolean {
    const forgotten = this.#forgotten.get(node)?.get(range) ?? []
    return this.holds(node, range, place) || forgotten.some((copy) => isHeld(copy, place))
  }

  /** The newest durable checkpoint of each range on this node. */
  checkpoints(node: NodeId): readonly Checkpoint[] {
    return [...(this.#copies.get(node)?.values() ?? [])].flatMap(({ checkpoint }) => checkpoint ?? [])
  }

  /** The lowest replica id of the range that is still allowed on this node. */
  lowest(node: NodeId, range: RangeId): ReplicaId {
    return this.#lowest.get(node)?.get(range) ?? (0 as ReplicaId)
  }

  /** Records that a node starts writing `items` to its WAL. Returns a function to call once they are durable. */
  wrote(node: NodeId, items: readonly WalItem[]): () => void {
    const written: { copy: Copy; last: LogIndex }[] = []
    const checkpoints: { copy: Copy; checkpoint: Checkpoint }[] = []
    const tombstones = items.filter((item) => item.kind === 'tombstone')
    for (const tombstone of tombstones) this.#tombstoned(node, tombstone)
    for (const item of items) {
      if (item.kind === 'checkpoint') {
        const { range, checkpoint } = item
        const copy = this.#copy(node, range)
        this.#truncated(copy, checkpoint.truncated)
        checkpoints.push({ copy, checkpoint })
      }
      if (item.kind !== 'entries' || item.entries.length === 0) continue
      const copy = this.#copy(node, item.range)
      for (const entry of item.entries) this.#entry(node, item.range, copy, entry)
      written.push({ copy, last: item.entries.at(-1)!.index })
    }
    return () => {
      for (const { range, minReplicaId } of tombstones) ofNode(this.#buriedFor, node).set(range, minReplicaId)
      for (const { copy, checkpoint } of checkpoints) {
        copy.checkpoint = checkpoint
        copy.base = checkpoint.truncated.index
        copy.syncedLast = Math.max(copy.syncedLast, copy.base) as LogIndex
      }
      // Entries that were replaced during the sync do not count.
      for (const { copy, last } of written) copy.syncedLast = Math.min(last, copy.terms.length - 1) as LogIndex
    }
  }

  #tombstoned(node: NodeId, { range, minReplicaId }: { range: RangeId; minReplicaId: ReplicaId }): void {
    const state = this.#copies.get(node)?.get(range)?.checkpoint
    if (state != null && state.storages.length > 0 && !state.isInvalidated) this.#onTombstone(node, range, minReplicaId)
    this.#copies.get(node)?.delete(range)
    ofNode(this.#lowest, node).set(range, minReplicaId)
  }

  /**
   * Handles an installed snapshot. If the log does not contain the snapshot's last entry, it restarts after that entry.
   */
  #truncated(copy: Copy, { index, term }: { index: LogIndex; term: Term }): void {
    if (index === 0 || copy.terms[index] === term) return
    copy.terms.length = index
    copy.terms[index] = term
    copy.syncedLast = Math.min(copy.syncedLast, index - 1) as LogIndex
  }

  /** The node's disk was replaced by an empty one. */
  forget(node: NodeId): void {
    for (const [range, copy] of this.#copies.get(node) ?? []) this.#forgot(node, range, copy)
    this.#copies.delete(node)
    this.#lowest.delete(node)
    this.#buriedFor.delete(node)
  }

  #forgot(node: NodeId, range: RangeId, copy: Copy): void {
    const ranges = ofNode(this.#forgotten, node)
    ranges.set(range, [...(ranges.get(range) ?? []), copy])
  }

  /** Checks that everything that was synced is still there when a node reopens its WAL. */
  reopened(node: NodeId, log: Wal): void {
    const before = this.#copies.get(node)
    this.#copies.delete(node)
    for (const [range, recovered] of log.recovered) this.#recovered({ node, range, recovered, log })
    this.#tombstonesAreBack(node, log)
    for (const [range, copy] of before ?? []) {
      const { terms, syncedLast } = copy
      const recovered = log.recovered.get(range)
      // The node has noticed that it may have lost votes, and never uses that replica id again.
      if (recovered?.hasLostData === true) {
        this.#forgot(node, range, copy)
        continue
      }
      this.#checkpointIsBack(node, range, copy.checkpoint, recovered?.checkpoint ?? null)
      const after = this.#copy(node, range)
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
  #tombstonesAreBack(node: NodeId, log: Wal): void {
    for (const [range, lowest] of this.#buriedFor.get(node) ?? []) {
      const now = log.tombstones.get(range) ?? 0
      this.#violations.require(
        now >= lowest,
        () => `node ${node} knows replica ids of range ${range} to be out below ${now}; it had made ${lowest} durable`,
      )
    }
  }

  /** Everything that was applied in the last durable checkpoint must be applied after a restart. */
  #checkpointIsBack(node: NodeId, range: RangeId, before: Checkpoint | null, now: Checkpoint | null): void {
    if (before === null || (now !== null && now.replica !== before.replica)) return
    const applied = now?.applied.index ?? 0
    this.#violations.require(
      applied >= before.applied.index,
      () => `node ${node} begins range ${range} at entry ${applied}; it had made ${before.applied.index} durable`,
    )
  }

  #recovered({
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
    const copy = this.#copy(node, range)
    const truncated = recovered.checkpoint?.truncated
    if (truncated !== undefined) {
      copy.terms[truncated.index] = truncated.term
      copy.base = truncated.index
    }
    copy.checkpoint = recovered.checkpoint
    // After data loss the log may have gaps, so it is not read.
    if (recovered.hasLostData) return
    const reader = log.reader(range)
    for (let index = (truncated?.index ?? 0) + 1; index <= recovered.lastIndex; index++) {
      copy.terms[index] = reader.term(index as LogIndex)
    }
    copy.syncedLast = recovered.lastIndex
  }

  #entry(node: NodeId, range: RangeId, copy: Copy, entry: Entry): void {
    const { index, term } = entry
    const { terms } = copy
    const previous = index === 1 ? 0 : (terms[index - 1] ?? -1)
    this.#violations.require(previous >= 0, () => `node ${node} wrote entry ${index} of range ${range} after a gap`)
    this.#drops({ node, range, copy, index, term })
    terms.length = index
    terms[index] = term
    copy.syncedLast = Math.min(copy.syncedLast, index - 1) as LogIndex
    const entries = this.#entriesOf(range)
    const name = index * 2 ** 20 + term
    const fingerprint = crc32(`${previous}/${entry.timestamp}/${entry.kind}`, crc32(entry.payload))
    const known = entries.get(name)
    if (known === undefined) entries.set(name, fingerprint)
    else {
      const message = () =>
        `node ${node} wrote another entry ${index} of term ${term} in range ${range} than others did`
      this.#violations.require(known === fingerprint, message)
    }
  }

  /** Writing an entry overwrites the log from its index on. Checks that no overwritten entry is committed. */
  #drops({ node, range, copy, index, term }: { node: NodeId; range: RangeId; copy: Copy } & Place): void {
    const { terms } = copy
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
    let entries = this.#entries.get(range)
    if (entries === undefined) {
      entries = new Map()
      this.#entries.set(range, entries)
    }
    return entries
  }

  #copy(node: NodeId, range: RangeId): Copy {
    const ranges = ofNode(this.#copies, node)
    let copy = ranges.get(range)
    if (copy === undefined) {
      copy = { terms: [], syncedLast: 0 as LogIndex, base: 0 as LogIndex, checkpoint: null }
      ranges.set(range, copy)
    }
    return copy
  }
}

function ofNode<T>(nodes: Map<NodeId, Map<RangeId, T>>, node: NodeId): Map<RangeId, T> {
  let ranges = nodes.get(node)
  if (ranges === undefined) {
    ranges = new Map()
    nodes.set(node, ranges)
  }
  return ranges
}

function isHeld(copy: Copy | undefined, { index, term }: Place): boolean {
  if (copy === undefined) return false
  return index <= copy.base || (index <= copy.syncedLast && copy.terms[index] === term)
}
