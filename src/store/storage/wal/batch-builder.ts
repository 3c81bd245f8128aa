import { assert } from '../../../common/base/assert.js'
import type { RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { Lineage } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import type { Checkpoint, WalItem } from '../types.js'
import { packCheckpoint } from './bodies.js'
import type { LogContents } from './contents.js'
import {
  birthRecord,
  checkpointRecord,
  entryRecord,
  hardStateRecord,
  type LogRecord,
  nodeRecord,
  tombstoneRecord,
} from './records.js'

/** The end of a range's log, including what this batch has added so far. */
interface End {
  last: number
  truncated: number
  /** The entries and truncation points in this batch, in the order added. */
  readonly added: { readonly index: number; readonly term: number }[]
}

/**
 * Checks a batch against the content of the log before it is written, and creates its records. Entries must follow the
 * existing ones, truncation points must not decrease, and removed replicas must not return.
 */
export function admit(items: readonly WalItem[], contents: LogContents): LogRecord[] {
  const admission = new Admission(contents)
  for (const item of items) admission.take(item)
  return admission.records
}

class Admission {
  readonly records: LogRecord[] = []
  readonly #contents: LogContents
  readonly #ends = new Map<RangeId, End>()
  readonly #tombstones = new Map<RangeId, ReplicaId>()
  /** Ranges whose birth record is in this batch. */
  readonly #told = new Set<RangeId>()

  constructor(contents: LogContents) {
    this.#contents = contents
  }

  take(item: WalItem): void {
    switch (item.kind) {
      case 'entries':
        for (const entry of item.entries) this.#entry(item.range, entry)
        return
      case 'hardState':
        this.records.push(hardStateRecord(item.range, item.hardState))
        return
      case 'checkpoint':
        return this.#checkpoint(item.range, item.checkpoint)
      case 'tombstone':
        return this.#tombstone(item)
      case 'repair':
        return this.#repair(item.range, item.entry)
      case 'node':
        this.records.push(nodeRecord(item))
    }
  }

  #entry(range: RangeId, entry: Entry): void {
    const end = this.#end(range)
    assert(entry.index > end.truncated, 'an entry at or below the truncation point', range, entry.index, end.truncated)
    assert(entry.index <= end.last + 1, 'a gap in the log of a range', range, end.last, entry.index)
    end.last = entry.index
    end.added.push(entry)
    this.records.push(entryRecord('entry', range, entry))
  }

  #checkpoint(range: RangeId, checkpoint: Checkpoint): void {
    const { truncated, replica } = checkpoint
    const end = this.#end(range)
    assert(truncated.index >= end.truncated, 'a truncation point went back', range, end.truncated, truncated.index)
    const lowest = this.#tombstones.get(range) ?? this.#contents.tombstones.get(range) ?? 0
    assert(replica >= lowest, 'a replica below its tombstone', range, replica, lowest)
    const holds = truncated.index <= end.last && this.#term(range, end, truncated.index) === truncated.term
    if (!holds) end.last = truncated.index
    end.truncated = truncated.index
    end.added.push(truncated)
    this.#births(checkpoint.bookkeeping.lineage)
    this.records.push(checkpointRecord(range, { truncated, last: end.last, body: packCheckpoint(checkpoint) }))
  }

  /**
   * The first piece of the lineage is in the checkpoint itself, the others are in birth records. The log may have some
   * of those and lack others.
   */
  #births(lineage: Lineage | null): void {
    for (let at = lineage; at !== null && at.before !== null; at = at.before) {
      if (this.#told.has(at.range) || this.#contents.isBirthKnown(at.range)) continue
      this.#told.add(at.range)
      this.records.push(birthRecord(at.range, at.before))
    }
  }

  #tombstone({ range, minReplicaId, vacated }: Extract<WalItem, { kind: 'tombstone' }>): void {
    const before = this.#tombstones.get(range) ?? this.#contents.tombstones.get(range) ?? 0
    assert(minReplicaId >= before, 'a tombstone went back', range, before, minReplicaId)
    this.#tombstones.set(range, minReplicaId)
    this.#ends.set(range, { last: 0, truncated: 0, added: [{ index: 0, term: 0 }] })
    this.records.push(tombstoneRecord(range, minReplicaId, 'drop', vacated))
  }

  /**
   * While the repair waited for another batch, the entry may have been replaced, or truncated by a snapshot: then there
   * is nothing to repair.
   */
  #repair(range: RangeId, entry: Entry): void {
    const place = this.#contents.place(range, entry.index)
    if (place?.term !== entry.term) return
    const isSame = place.length === entry.payload.length
    assert(isSame, 'a repair of an entry with other bytes', range, entry.index, entry.term)
    this.records.push(entryRecord('repair', range, entry))
  }

  #term(range: RangeId, end: End, index: number): number | null {
    return end.added.findLast((each) => each.index === index)?.term ?? this.#contents.term(range, index)
  }

  #end(range: RangeId): End {
    let end = this.#ends.get(range)
    if (end === undefined) {
      const log = this.#contents.range(range)
      end = { last: log?.last ?? 0, truncated: log?.truncated.index ?? 0, added: [] }
      this.#ends.set(range, end)
    }
    return end
  }
}
