import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId } from '../../../common/base/ids.js'
import { difference, mergeSpans } from '../../../common/range/span.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'

const EVERYTHING: Span = { start: '' as Key, end: null }

type SpansByStorage = ReadonlyMap<StorageId, readonly Span[]>

/**
 * Deletes from the state store what no replica needs any more (see Replica.held): states that were replaced, and the
 * remains of snapshots after a crash. The two halves of a split share a storage id; if one half gets a new state, only
 * its keys are deleted. Data that is not needed once is never needed again: storage ids are not reused, and the keys
 * held under one only become fewer.
 */
export class OrphanedData {
  readonly #state: Pick<StateStore, 'dropStorage'>
  readonly #replicas: () => Iterable<Pick<Replica, 'referencedStorages'>>
  /** As of the last call of look(). */
  #referenced: SpansByStorage = new Map()
  #listed: Replica['referencedStorages'] | null = null

  constructor(state: Pick<StateStore, 'dropStorage'>, replicas: () => Iterable<Pick<Replica, 'referencedStorages'>>) {
    this.#state = state
    this.#replicas = replicas
  }

  /** Call this at the start of the node: any of these storages may have records left by a crash. */
  onStartup(storages: readonly StorageId[]): void {
    this.#referenced = new Map(storages.map((storage) => [storage, [EVERYTHING]]))
    this.#listed = null
    this.deleteUnreferenced()
  }

  deleteUnreferenced(): void {
    const listed = [...this.#replicas()].flatMap(({ referencedStorages: referenced }) => referenced)
    // Sorting the spans of ten thousand idle ranges would stop the node for a tenth of a second.
    if (listed.length === this.#listed?.length && this.#listed.every((piece, at) => piece === listed[at])) return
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

function groupByStorage(listed: Replica['referencedStorages']): SpansByStorage {
  const pieces = new Map<StorageId, Span[]>()
  for (const { storage, span } of listed) {
    const spans = pieces.get(storage)
    if (spans === undefined) pieces.set(storage, [span])
    else spans.push(span)
  }
  return new Map([...pieces].map(([storage, spans]) => [storage, mergeSpans(spans)]))
}

/** Ranges that move away can leave thousands of spans under one storage id, of which few change at a time. */
function releasedSpans(before: readonly Span[], now: readonly Span[]): readonly Span[] {
  const ends = new Map(now.map(({ start, end }) => [start, end]))
  return before.flatMap((span) => (ends.get(span.start) === span.end ? [] : difference(span, now)))
}
