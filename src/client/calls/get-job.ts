import { HoldfastError } from '../../common/base/errors.js'
import type { Row } from '../../common/protocol/rows.js'
import { unexpected } from '../errors.js'
import type { Answer, Ending, GetBody } from './call.js'

/** Approximate size of a row in addition to its key and value. */
const ROW_OVERHEAD_BYTES = 32

export interface GetJobOptions {
  readonly count: number
  /** Called with the size of rows before they are stored; a HoldfastError that it throws aborts the get. */
  readonly hold: ((bytes: number) => void) | undefined
  readonly done: (rows: readonly (Row | null)[]) => void
  readonly failed: (error: HoldfastError) => void
}

/** Collects the rows of one get from all the calls that it was divided into. */
export class GetJob implements Ending {
  readonly #options: GetJobOptions
  readonly #rows: (Row | null)[]
  #open = 1

  constructor(options: GetJobOptions) {
    this.#options = options
    this.#rows = new Array<Row | null>(options.count).fill(null)
  }

  parted(more: number): void {
    this.#open += more
  }

  keep(answer: Answer, { keys, places }: GetBody): HoldfastError | null {
    if (answer.kind !== 'rows' || answer.rows.length === 0 || answer.rows.length > keys.length) {
      return unexpected(answer, 'rows')
    }
    try {
      this.#options.hold?.(bytesOf(answer.rows))
    } catch (error) {
      if (error instanceof HoldfastError) return error
      throw error
    }
    for (const [index, row] of answer.rows.entries()) this.#rows[places === null ? index : places[index]!] = row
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
