/**
 * Reads the indexes by which workflow runs are searched. Each shard of a workflow has two, whose entries are keys:
 *
 * - The status index has `[status, updatedAt, id]` for each run.
 * - The label index has `[label, status, updatedAt, id, ...otherLabels]` for each label of each run. A label is stored
 *   as `name=value`.
 *
 * New entries are first buffered in the shard's record, and later written as rows. A search has to read both.
 */
import type { Holdfast } from '../../../../client/types.js'
import {
  compareIds,
  elementsInIndex,
  keys,
  type RowKey,
  type ShardKey,
  type ShardRecord,
} from '../../../model/entity/rows.js'
import { formatLabels } from '../../../model/workflow/api/labels.js'
import type { RunFilter, RunSummary } from '../../../model/workflow/api/run-types.js'
import type { RunStatus } from '../../../model/workflow/api/types.js'
import { DIVERGED_LABEL } from '../../../model/workflow/views/listing.js'

/** Pages start small, because most searches need few runs from each shard, and then grow. */
const PAGE_ROWS = { first: 16, last: 512 }

export type RunPosition = Pick<RunSummary, 'id' | 'updatedAt'>

/** Bounds of the form `[status, ms, id?]`. */
interface Span {
  readonly start: RowKey
  readonly end: RowKey
}

interface Entry {
  readonly run: RunSummary
  readonly labels: readonly unknown[]
}

/**
 * Finds the runs of a shard that have all the given labels. Without labels, it reads the status index.
 *
 * An entry names all labels of its run, so scanning the entries of any one label and filtering them is enough. We do
 * not know which label is the rarest, so we read a page for each, and use the one that gets furthest. For `env=prod`
 * and `order=17`, the cost thus depends on the few runs of that order.
 */
export class RunIndexReader {
  readonly #db: Holdfast
  readonly #labels: readonly string[]

  constructor(db: Holdfast, { labels, diverged }: Pick<RunFilter, 'labels' | 'diverged'>) {
    this.#db = db
    this.#labels = [...formatLabels(labels), ...(diverged ? [DIVERGED_LABEL] : [])]
  }

  /** Returns the matches among the entries that are buffered in a shard's record. A run can appear once per label. */
  buffered(record: ShardRecord | undefined): RunSummary[] {
    const index = this.#labels.length === 0 ? 'status' : 'label'
    const entries = record?.bufferedEntries?.filter(([name]) => name === index) ?? []
    return this.#matches(entries.map((entry) => this.#decode(entry.slice(1))))
  }

  /**
   * Yields the matching rows of one status, from just before `before` back to `sinceMs`. Each page is a separate scan,
   * so that a slow reader does not keep the store from discarding old versions.
   */
  async *newestFirst(
    shard: ShardKey,
    { status, sinceMs, before }: { status: RunStatus; sinceMs: number; before: RunPosition },
  ): AsyncGenerator<RunSummary> {
    for (let limit = PAGE_ROWS.first, last = before; ; limit = Math.min(PAGE_ROWS.last, 2 * limit)) {
      const span = { start: [status, sinceMs], end: [status, last.updatedAt, last.id] }
      const pages = await this.#readEachIndex(shard, span, limit)
      // A page that is not full has reached the end of the span. Of full pages, the best covers the longest time.
      const page = pages.find(({ length }) => length < limit) ?? pages.reduce(reachingFurtherBack)
      yield* this.#matches(page)
      if (page.length < limit) return
      last = page.at(-1)!.run
    }
  }

  /**
   * Returns all matches in a span from a single scan, and so as of one instant. With several labels, it raises the
   * limit until the entries of one label fit into it.
   */
  async snapshot(shard: ShardKey, span: Span): Promise<RunSummary[]> {
    for (let limit = this.#labels.length > 1 ? PAGE_ROWS.first : Number.POSITIVE_INFINITY; ; limit *= 4) {
      const pages = await this.#readEachIndex(shard, span, limit)
      const complete = pages.find(({ length }) => length < limit)
      if (complete !== undefined) return this.#matches(complete)
    }
  }

  /** Reads one page, newest first, for each label. Without labels, it reads one page of the status index. */
  #readEachIndex(shard: ShardKey, { start, end }: Span, limit: number): Promise<Entry[][]> {
    const options = { reverse: true, keysOnly: true, ...(Number.isFinite(limit) && { limit }) } as const
    const read = async (prefix: RowKey) => {
      const rows = this.#db.scan({ start: [...prefix, ...start], end: [...prefix, ...end], ...options })
      return Array.fromAsync(rows, ({ key }) => this.#decode(elementsInIndex(key)))
    }
    const prefixes = this.#labels.map((label) => keys.index(shard, 'label', label))
    return Promise.all((prefixes.length > 0 ? prefixes : [keys.index(shard, 'status')]).map(read))
  }

  /** Decodes the elements that follow the name of the index. */
  #decode(elements: readonly unknown[]): Entry {
    if (this.#labels.length === 0) return { run: decodeIndexEntry(elements), labels: [] }
    const [label, status, updatedAt, id, ...others] = elements
    return { run: decodeIndexEntry([status, updatedAt, id]), labels: [label, ...others] }
  }

  #matches(entries: readonly Entry[]): RunSummary[] {
    return entries.filter(({ labels }) => this.#labels.every((label) => labels.includes(label))).map(({ run }) => run)
  }
}

/** Decodes a status index entry, or the key of its row. Both end with `status, updatedAt, id`. */
export function decodeIndexEntry(elements: readonly unknown[]): RunSummary {
  const [status, updatedAt, id] = elements.slice(-3) as [RunStatus, number, string]
  return { id, status, updatedAt }
}

export function compareRuns(a: RunPosition, b: RunPosition): number {
  return a.updatedAt - b.updatedAt || compareIds(a.id, b.id)
}

function reachingFurtherBack(a: Entry[], b: Entry[]): Entry[] {
  return compareRuns(a.at(-1)!.run, b.at(-1)!.run) <= 0 ? a : b
}
