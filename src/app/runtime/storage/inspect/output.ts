/** Reads the end of a workflow run's output directly from the store, so no host is needed. */
import type { Holdfast } from '../../../../client/types.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import { decodeChunks, decodeRow, outputSpan, STREAM_START } from '../../../model/workflow/rows/output-rows.js'

/** Reading goes backward from the newest row, and stops at whichever of these limits it reaches first. */
const TAIL_MAX = { rows: 2_000, bytes: 128 * 1024 }

export interface RecentOutput {
  /** The chunks of each step's last attempt, in the order in which those attempts first wrote. */
  readonly steps: ReadonlyMap<string, readonly unknown[]>
  /** Whether earlier output may be missing. */
  readonly isPartial: boolean
}

export async function readRecentOutput(db: Holdfast, key: EntityKey): Promise<RecentOutput> {
  const rows: Uint8Array[] = []
  let bytes = 0
  const query = { ...outputSpan(key, STREAM_START), reverse: true, limit: TAIL_MAX.rows, raw: true }
  for await (const { value } of db.scan<Uint8Array>(query)) {
    rows.push(value)
    bytes += value.length
    if (bytes >= TAIL_MAX.bytes) break
  }
  const segments = rows.reverse().flatMap(decodeRow)
  const batches = new Map<string, unknown[][]>()
  for (const segment of segments) {
    if (segment.type === 'reset') batches.delete(segment.step)
    if (segment.type === 'chunks') batches.getOrInsert(segment.step, []).push(decodeChunks(segment))
  }
  return {
    steps: new Map([...batches].map(([step, chunks]) => [step, chunks.flat()])),
    isPartial: rows.length === TAIL_MAX.rows || bytes >= TAIL_MAX.bytes || segments[0]?.type === 'trimmed',
  }
}
