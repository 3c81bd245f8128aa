import type { Key } from '../../../../common/base/ids.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { MERGE_RANGE_VERSION } from '../../../../common/base/range-version.js'
import { lastWrittenOf } from '../../../kv/merge.js'
import type { StateStore } from '../../../storage/types.js'
import type { Replica } from '../../replica/replica.js'

const CONCURRENT_SCANS_MAX = 4

interface Finding {
  /** The result holds while `fingerprintOf` returns this. */
  readonly fingerprint: string
  readonly isEmpty: boolean
}

/**
 * Finds the locally led ranges that are empty: they have no live row, and no record as new as their GC threshold, so no
 * permitted read can see anything in them. A range is scanned for its first row once after each burst of writes.
 */
export class EmptyRanges {
  readonly #state: Pick<StateStore, 'scan'>
  readonly #limits: Limits
  readonly #findings = new WeakMap<Replica, Finding>()
  readonly #queued = new Set<Replica>()
  readonly #scanning = new Set<Replica>()

  constructor({ state, limits }: { state: Pick<StateStore, 'scan'>; limits: Limits }) {
    this.#state = state
    this.#limits = limits
  }

  /** Whether the range is empty as of its last applied entry. Null while a scan is finding out. */
  isEmpty(replica: Replica): boolean | null {
    if (!hasNoRecentRecords(replica)) return false
    const finding = this.#findings.get(replica)
    if (finding?.fingerprint === fingerprintOf(replica)) return finding.isEmpty
    if (!this.#scanning.has(replica)) this.#queued.add(replica)
    this.#startScans()
    return null
  }

  #startScans(): void {
    for (const replica of this.#queued) {
      if (this.#scanning.size >= CONCURRENT_SCANS_MAX) return
      this.#queued.delete(replica)
      if (!hasNoRecentRecords(replica)) continue
      this.#scanning.add(replica)
      this.#scan(replica, replica.descriptor.span.start, fingerprintOf(replica))
    }
  }

  #scan(replica: Replica, start: Key, fingerprint: string): void {
    const span = { start, end: replica.descriptor.span.end }
    const page = { storage: replica.storageOf(start), span, at: replica.clock, reverse: false, keysOnly: true }
    this.#state.scan({ ...page, limit: 1, bytesMax: this.#limits.scanBytesMax }, (rows, next) => {
      const isCurrent = fingerprint === fingerprintOf(replica)
      // Corrupt data gives null rows, and so does not count as empty.
      const hasFoundNothing = rows?.length === 0
      if (isCurrent && hasFoundNothing && next !== null) return this.#scan(replica, next, fingerprint)
      if (isCurrent) this.#findings.set(replica, { fingerprint, isEmpty: hasFoundNothing })
      this.#scanning.delete(replica)
      if (rows !== null) this.#startScans()
    })
  }
}

/**
 * This looks at the last record, and not at the last entry of the change log. A transaction that scans a queue prepares
 * in each of its empty ranges, and would keep them all from merging.
 */
function hasNoRecentRecords({ isLeader, range, machine: { bookkeeping } }: Replica): boolean {
  if (!isLeader || range === META_RANGE || bookkeeping.rangeVersion < MERGE_RANGE_VERSION) return false
  return lastWrittenOf(bookkeeping) < bookkeeping.gcThreshold
}

function fingerprintOf({ stateEpoch, descriptor, machine }: Replica): string {
  return `${stateEpoch} ${descriptor.generation} ${lastWrittenOf(machine.bookkeeping)}`
}
