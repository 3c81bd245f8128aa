import { decodeCursor, type WatchPosition } from '../../../client/changes/cursor.js'
import type { StoredBatch } from '../../../client/changes/ports.js'
import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import type { StoredChange } from '../../../common/protocol/changes.js'
import { isSameRecord, type RecordsModel } from './records.js'
import type { Violations } from './violations.js'

/**
 * Compares what one watcher receives with what was applied. It checks the guarantees of etcd's watch API, per range:
 *
 * - Ordered, unique and reliable: each change is the next one of its range.
 * - Atomic: no batch ends in the middle of a command.
 * - Bookmarkable: no change that a cursor covers is delivered after that cursor.
 * - Resumable: all of this also holds across calls that resume from a cursor.
 *
 * Create the checker before the watcher's first call.
 */
export class WatchChecker {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #span: Span
  /** The length of the model's history when the checker was created. */
  readonly #initialHistoryLength: number
  #historyOffset = 0
  /** The position in the first batch's cursor. The watcher must receive every change after it. */
  #first: WatchPosition | null = null
  /** The rows of the initial snapshot so far. Null once the snapshot has ended, or if none was requested. */
  #rows: StoredChange[] | null
  /** The changes that are applied but not yet delivered, by the range that wrote them. */
  readonly #undelivered = new Map<RangeId, StoredChange[]>()
  readonly #delivered = new Map<Key, Version>()

  constructor(violations: Violations, records: RecordsModel, request: Span & { readonly snapshot: boolean }) {
    this.#violations = violations
    this.#records = records
    this.#span = request
    this.#initialHistoryLength = records.history.length
    this.#rows = request.snapshot ? [] : null
  }

  /** Describes something that the watcher has yet to receive. Null if it has caught up. */
  get missing(): string | null {
    if (this.#first === null || this.#rows !== null) return 'its first batch or the rest of its snapshot'
    this.#collectApplied(this.#first)
    const undelivered = [...this.#undelivered.values()].find((changes) => changes.length > 0)
    return undelivered === undefined ? null : describeChange(undelivered[0]!)
  }

  onBatch({ changes, cursor, snapshot }: StoredBatch): void {
    const position = decodeCursor(cursor)
    this.#first ??= position
    this.#collectApplied(this.#first)
    if (snapshot) {
      this.#require(this.#rows !== null, 'got a snapshot among its changes')
      this.#rows?.push(...changes)
      return
    }
    if (this.#rows !== null) this.#checkSnapshot(this.#rows, this.#first.frontier[0]!.after)
    this.#rows = null
    const remaining = changes.map((change) => this.#deliver(change))
    for (const [at, change] of changes.entries()) {
      this.#require(remaining[at]![0]?.version !== change.version, 'got only a part of the command with', change)
      this.#require(isCoveredBy(position, change), 'got a cursor that would repeat', change)
    }
    const skipped = [...this.#undelivered.values()].flat().find((change) => isCoveredBy(position, change))
    this.#require(skipped === undefined, 'got a cursor that skips', skipped)
  }

  /** Adds the writes that were applied since the last call, and that the watcher must receive, to `#undelivered`. */
  #collectApplied(first: WatchPosition): void {
    const { history } = this.#records
    for (; this.#historyOffset < history.length; this.#historyOffset++) {
      const { range, record } = history[this.#historyOffset]!
      if (!contains(this.#span, record.key)) continue
      if (isCoveredBy(first, record)) continue
      this.#require(this.#historyOffset >= this.#initialHistoryLength, 'started in the past, before', record)
      // A transaction across ranges is applied after writes with higher versions, but must be delivered before them.
      const undelivered = this.#undelivered.getOrInsert(range, [])
      undelivered.splice(undelivered.findLastIndex(({ version }) => version <= record.version) + 1, 0, record)
    }
  }

  /** Marks the change as delivered, and returns the changes of its range that are still undelivered. */
  #deliver(change: StoredChange): readonly StoredChange[] {
    const { key, version } = change
    this.#require(version > (this.#delivered.get(key) ?? 0), 'got a duplicate or out-of-order change:', change)
    this.#delivered.set(key, version)
    for (const undelivered of this.#undelivered.values()) {
      const at = undelivered[0]?.version === version ? undelivered.findIndex((each) => isSame(each, change)) : -1
      if (at < 0) continue
      undelivered.splice(at, 1)
      return undelivered
    }
    this.#require(false, 'got a change that is not the next one of any range:', change)
    return []
  }

  #checkSnapshot(rows: readonly StoredChange[], at: Version): void {
    const expected = [...this.#records.visible(this.#span, at).values()].sort((a, b) => (a.key < b.key ? -1 : 1))
    const matches = rows.length === expected.length && rows.every((row, index) => isSame(row, expected[index]!))
    this.#require(matches, `got a snapshot that is not the state at version ${at}`)
  }

  #require(holds: boolean, what: string, change?: StoredChange): void {
    this.#violations.require(
      holds,
      () => `a watcher ${what}${change === undefined ? '' : ` ${describeChange(change)}`}`,
    )
  }
}

/**
 * Whether a watch that resumes from this position would skip the change. The frontier holds the version reached in each
 * part of the span.
 */
function isCoveredBy({ frontier }: WatchPosition, { key, version }: StoredChange): boolean {
  return version <= (frontier.findLast(({ start }) => start <= key)?.after ?? 0)
}

function isSame(a: StoredChange, b: StoredChange): boolean {
  return a.key === b.key && a.version === b.version && isSameRecord(a, b)
}

function describeChange({ key, version }: StoredChange): string {
  return `version ${version} of ${JSON.stringify(key)}`
}
