import {
  comparePositions,
  decodeChunks,
  lastPositionOf,
  type OutputPosition,
  segmentsOf,
} from '../../model/workflow/rows/output-rows.js'
import type { RunState } from '../../model/workflow/state/run.js'

/**
 * Verifies the output of one shard's workflow runs, as a part of `checkApp`.
 *
 * Rows arrive newest first, and before the logs of their runs.
 */
export class OutputCheck {
  /** By run id, the newest revision of its stream, and the earliest position that has been seen. */
  readonly #streams = new Map<string, { readonly revision: number; earliest: OutputPosition | null }>()
  readonly #report: (id: string, problem: string) => void

  constructor(report: (id: string, problem: string) => void) {
    this.#report = report
  }

  /** The runs that have output, and whose logs have not been seen. */
  get idsWithoutLog(): Iterable<string> {
    return this.#streams.keys()
  }

  /** Throws if the row cannot be decoded. */
  addRow(id: string, last: OutputPosition, value: unknown): void {
    const stream = this.#streams.getOrInsert(id, { revision: last[0], earliest: null })
    const segments = segmentsOf(value)
    if (comparePositions(lastPositionOf(segments.at(-1)!), last) !== 0)
      this.#report(id, `its output row ${last.join()} does not end at that position`)
    for (const segment of segments.reverse()) {
      if (segment.type === 'chunks') decodeChunks(segment)
      if (stream.earliest !== null && comparePositions(lastPositionOf(segment), stream.earliest) >= 0)
        this.#report(id, `its output has two events at ${stream.earliest.join()}`)
      stream.earliest = segment.first
    }
  }

  /** Call this once a run's log has been read. `revision` is the log's last revision. */
  addLog(id: string, revision: number, run: RunState | undefined): void {
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    this.#streams.delete(id)
    if (!run?.hasOutput)
      this.#report(id, 'it has output rows that its state does not know, and that will never be deleted')
    else if (stream.revision > revision) this.#report(id, `its output belongs to the missing commit ${stream.revision}`)
  }
}
