import type { Span } from '../../../../common/base/descriptor.js'
import type { Key, StorageId } from '../../../../common/base/ids.js'
import { difference, mergeSpans } from '../../../../common/base/span.js'
import type { StateStore } from '../../../storage/types.js'
import type { Replica } from '../../replica/replica.js'

const EVERYTHING: Span = { start: '' as Key, end: null }

/**
 * Deletes data that no replica references any more (see `Replica.referencedStorages`): replaced states, and partial
 * snapshots left by a crash.
 *
 * Records are stored under a storage id, a node-local LevelDB key prefix. The two ranges of a split share one id, so
 * references are tracked per key span. If [a, m) and [m, z) share id 7 and a snapshot moves the second range to id 8,
 * only [m, z) is deleted under id 7.
 *
 * Unreferenced data can never be referenced again, because storage ids are not reused and the spans under an id only
 * shrink.
 */
export class OrphanedData {
  readonly #state: Pick<StateStore, 'dropStorage'>
  readonly #replicas: () => Iterable<Pick<Replica, 'referencedStorages'>>
  /** The spans that were referenced at the last call of `deleteUnreferenced`, or have been tracked since. */
  #referenced = new Map<StorageId, readonly Span[]>()
  /** The same references as the replicas listed them, ungrouped, to detect cheaply that nothing has changed. */
  #listed: Replica['referencedStorages'] | null = null

  constructor(state: Pick<StateStore, 'dropStorage'>, replicas: () => Iterable<Pick<Replica, 'referencedStorages'>>) {
    this.#state = state
    this.#replicas = replicas
  }

  /** Deletes whatever a crash may have left in any of these storages. */
  onStartup(storages: readonly StorageId[]): void {
    this.#referenced = new Map(storages.map((storage) => [storage, [EVERYTHING]]))
    this.#listed = null
    this.deleteUnreferenced()
  }

  /**
   * Call this when a replica starts to use a storage id. It may give up the id, or a part of its span, before the next
   * call of `deleteUnreferenced`, which would then not know that there is anything to delete.
   */
  track(storages: Replica['referencedStorages']): void {
    for (const [storage, spans] of groupByStorage(storages)) {
      if (this.#referenced.has(storage)) continue
      this.#referenced.set(storage, spans)
      this.#listed = null
    }
  }

  deleteUnreferenced(): void {
    const listed = [...this.#replicas()].flatMap(({ referencedStorages: referenced }) => referenced)
    // Return early if nothing changed. Sorting the spans of 10,000 ranges would block the node for about 100 ms.
    if (listed.length === this.#listed?.length && this.#listed.every((slice, index) => slice === listed[index])) return
    this.#listed = listed
    const referenced = groupByStorage(listed)
    for (const [storage, spans] of this.#referenced) {
      const remaining = referenced.get(storage)
      const released = remaining === undefined ? [EVERYTHING] : releasedSpans(spans, remaining)
      for (const span of released) this.#state.dropStorage(storage, span)
    }
    this.#referenced = referenced
  }
}

function groupByStorage(listed: Replica['referencedStorages']): Map<StorageId, readonly Span[]> {
  const groups = Map.groupBy(listed, ({ storage }) => storage)
  return new Map([...groups].map(([storage, slices]) => [storage, mergeSpans(slices.map(({ span }) => span))]))
}

/**
 * The parts of `before` that `now` does not cover. Unchanged spans are skipped cheaply, because one storage id can have
 * thousands.
 */
function releasedSpans(before: readonly Span[], now: readonly Span[]): readonly Span[] {
  const ends = new Map(now.map(({ start, end }) => [start, end]))
  return before.flatMap((span) => (ends.get(span.start) === span.end ? [] : difference(span, now)))
}
