import { HoldfastError } from '../../common/base/errors.js'
import type { Row } from '../../common/protocol/rows.js'
import { unexpectedReply } from '../errors.js'
import type { CachedRoute } from '../routing/route-cache.js'
import type { CallResult, Completion, CoreCallOptions, GetBody } from './call.js'
import { stampOf } from './read-stamp.js'

/** Approximate size of a row in addition to its key and value. */
const ROW_OVERHEAD_BYTES = 32

export interface GetCollectorOptions {
  /** The number of keys that the caller asked for. */
  readonly count: number
  /** Called with the size of rows before they are stored; a HoldfastError that it throws aborts the get. */
  readonly hold: ((bytes: number) => void) | undefined
  readonly onStamp: CoreCallOptions['onStamp']
  readonly done: (rows: readonly (Row | null)[]) => void
  readonly failed: (error: HoldfastError) => void
}

/**
 * Assembles the result of a get. A get whose keys lie in several ranges is divided into several calls, which share this
 * collector. It puts their rows back into the caller's key order, and finishes when the last call does.
 */
export class GetCollector implements Completion {
  readonly #options: GetCollectorOptions
  readonly #rows: (Row | null)[]
  /** The number of calls that have not finished. */
  #open = 1

  constructor(options: GetCollectorOptions) {
    this.#options = options
    this.#rows = new Array<Row | null>(options.count).fill(null)
  }

  onFanOut(more: number): void {
    this.#open += more
  }

  addRows(answer: CallResult, { keys, resultIndexes }: GetBody, route: CachedRoute): HoldfastError | null {
    if (answer.kind !== 'rows' || answer.rows.length === 0 || answer.rows.length > keys.length) {
      return unexpectedReply(answer, 'rows')
    }
    try {
      this.#options.hold?.(bytesOf(answer.rows))
      this.#options.onStamp?.(stampOf(answer, route), keys.slice(0, answer.rows.length))
    } catch (error) {
      if (error instanceof HoldfastError) return error
      throw error
    }
    for (const [index, row] of answer.rows.entries())
      this.#rows[resultIndexes === null ? index : resultIndexes[index]!] = row
    return null
  }

  resolve(): void {
    this.#open--
    if (this.#open === 0) this.#options.done(this.#rows)
  }

  reject(error: HoldfastError): void {
    this.#options.failed(error)
  }
}

function bytesOf(rows: readonly (Row | null)[]): number {
  let bytes = 0
  for (const row of rows) if (row !== null) bytes += row.key.length + row.value.length + ROW_OVERHEAD_BYTES
  return bytes
}
