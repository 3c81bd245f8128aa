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
import type { RunSummary } from '../../../model/workflow/api/run-types.js'
import type { Labels, RunStatus } from '../../../model/workflow/api/types.js'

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
 * Finds the runs of a shard that have all the given labels. An entry of a label's index names the run's other labels too,
 * so any one of those indexes is enough. All are tried, so that the cost follows the label with the fewest runs.
 */
export class RunIndexReader {
  readonly #db: Holdfast
  readonly #labels: readonly string[]

  constructor(db: Holdfast, labels: Labels | undefined) {
    this.#db = db
    this.#labels = formatLabels(labels)
  }

  /** Returns the matches that may have no row yet. A run can appear more than once. */
  buffered(record: ShardRecord | undefined): RunSummary[] {
    const index = this.#labels.length === 0 ? 'status' : 'label'
    const entries = record?.bufferedEntries?.filter(([name]) => name === index) ?? []
    return this.#matches(entries.map((entry) => this.#decode(entry.slice(1))))
  }

  /** Each page is a separate scan, so a slow reader does not hold back MVCC garbage collection. */
  async *newestFirst(
    shard: ShardKey,
    { status, sinceMs, before }: { status: RunStatus; sinceMs: number; before: RunPosition },
  ): AsyncGenerator<RunSummary> {
    for (let limit = PAGE_ROWS.first, last = before; ; limit = Math.min(PAGE_ROWS.last, 2 * limit)) {
      const span = { start: [status, sinceMs], end: [status, last.updatedAt, last.id] }
      const pages = await this.#readEachIndex(shard, span, limit)
      const page = pages.find(({ length }) => length < limit) ?? pages.reduce(reachingFurtherBack)
      yield* this.#matches(page)
      if (page.length < limit) return
      last = page.at(-1)!.run
    }
  }

  /** Returns all matches in a span, as of one version. */
  async snapshot(shard: ShardKey, span: Span): Promise<RunSummary[]> {
    for (let limit = this.#labels.length > 1 ? PAGE_ROWS.first : Number.POSITIVE_INFINITY; ; limit *= 4) {
      const pages = await this.#readEachIndex(shard, span, limit)
      const complete = pages.find(({ length }) => length < limit)
      if (complete !== undefined) return this.#matches(complete)
    }
  }

  #readEachIndex(shard: ShardKey, { start, end }: Span, limit: number): Promise<Entry[][]> {
    const options = { reverse: true, keysOnly: true, ...(Number.isFinite(limit) && { limit }) } as const
    const read = async (prefix: RowKey) => {
      const entries: Entry[] = []
      const rows = this.#db.scan({ start: [...prefix, ...start], end: [...prefix, ...end], ...options })
      for await (const { key } of rows) entries.push(this.#decode(elementsInIndex(key)))
      return entries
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

/** Decodes a status index entry, or the key of its row. */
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
