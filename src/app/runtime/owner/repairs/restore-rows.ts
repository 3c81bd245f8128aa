/**
 * The rows of an entity that is restored. Rows have no history, so a restore can only *switch* to generations that are
 * whole in the store: the present ones, or those of a marker that no purge has touched.
 *
 * The rows of a backup are first copied under a marker with a new generation. No reader sees them before the switch, and
 * if that never comes, they are purged like those of a deletion.
 */
import { isCount, isString, listOf, tupleOf } from '../../../../common/base/checks.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { isKeyElement } from '../../../../common/base/index-keys.js'
import { isSafeMsgpack } from '../../../../common/base/msgpack.js'
import {
  addressOf,
  type DroppedRows,
  droppedRow,
  isQueue,
  type Position,
  type Positions,
  storeKeyOf,
} from '../../../model/entity/collections/rows.js'
import { retentionIndexRow, retentionIndexTime } from '../../../model/entity/log/retention.js'
import type { EntityKey, RowWrite } from '../../../model/entity/rows.js'
import { isEqualValue } from '../../../model/entity/values/equality.js'
import { decode } from '../../../model/entity/values/values.js'
import { COPIED_ROWS_MAX, type CopiedRow, type CopyRowsRequest, type RowsWanted } from '../../base/messages.js'
import type { StoredDrop } from '../collections/purge.js'
import { type CleanedShard, write } from '../erasure/rows.js'
import type { ShardServices } from '../services.js'

/** The `changedAt` of a copy. The backup's own could equal a later revision of this log, and so hide a change. */
const UNCHANGED_COPY = 0

export const isPosition = tupleOf(isCount, isCount, isCount, isCount, isCount)

/** Returns the positions that these rows have once they are copied into a generation. */
export function copiedPositions(positions: Positions, generation: number): Positions {
  const copyOf = ([, lastSeq, , sweptSeq, rowBytesMax]: Position): Position => [
    generation,
    lastSeq,
    UNCHANGED_COPY,
    sweptSeq,
    rowBytesMax,
  ]
  return Object.fromEntries(Object.entries(positions).map(([name, position]) => [name, copyOf(position)]))
}

/** Compares two positions of one log. */
export function haveSameRows(present: Positions, earlier: Positions): boolean {
  return isEqualValue(withoutQueues(present), withoutQueues(earlier))
}

/** Whether no row has been written since a restore has copied them. */
export function isUnchangedCopy(present: Positions): boolean {
  return withoutQueues(present).every(([, [, , changedAt]]) => changedAt === UNCHANGED_COPY)
}

/** A sweep can drop obsolete entries without changing any row. */
function withoutQueues(positions: Positions): [name: string, position: Position][] {
  const names = Object.keys(positions).filter((name) => !isQueue(name))
  return names.sort().map((name) => [name, positions[name]!])
}

export function findWholeDrop(drops: readonly StoredDrop[], positions: Positions): StoredDrop | undefined {
  return drops.find((drop) => !drop.isPurging && isEqualValue(drop.positions, positions))
}

/** Has the log cleaner visit an entity that has got a marker, even if it keeps its history forever. */
export function cleanupRow(shard: ShardServices, key: EntityKey): RowWrite {
  return retentionIndexRow(key, retentionIndexTime(shard.definition, key.id, shard.nowMs()))
}

/**
 * Writes the marker of a copy. Its generation is a version of the store, which is above every revision, and is new for
 * each exclusive action. A revision would take a commit, and so a log for an entity that may never be restored.
 */
export function beginCopy(shard: CleanedShard, key: EntityKey, positions: Positions): RowsWanted {
  const generation = shard.fence.recordVersion
  const marker = { positions: copiedPositions(positions, generation), isPurging: false }
  write(shard, [droppedRow(key, generation, marker), cleanupRow(shard, key)])
  return { status: 'rowsWanted', generation }
}

const isCopiedRows = listOf(
  tupleOf(isString, listOf(isKeyElement), (value) => value instanceof Uint8Array && isSafeMsgpack(value, 'value')),
)

/** Stores a page of a copy. Call it `exclusively`. */
export async function copyRows(shard: CleanedShard, { id, generation, rows }: CopyRowsRequest): Promise<null> {
  const key = { shard: shard.key, id }
  const page = decode<CopiedRow[]>(rows)
  if (!isCopiedRows(page) || page.length > COPIED_ROWS_MAX)
    throw new HoldfastError('INVALID_ARGUMENT', 'the rows to restore are malformed')
  const marker = await shard.fetch(() => shard.host.ports.db.get<DroppedRows>(droppedRow(key, generation, null).key))
  if (marker === undefined || marker.isPurging || page.some(([name]) => marker.positions[name]?.[0] !== generation))
    throw lostCopyError()
  const writes = page.map(([name, values, value]) => {
    const address = addressOf(name, values)
    return {
      key: storeKeyOf(key, address, generation),
      value,
      dedupKey: `copy ${generation} ${id.length} ${id}${address.local}`,
    }
  })
  // Rewriting the marker postpones its purge.
  write(shard, [droppedRow(key, generation, marker), ...writes])
  return null
}

export function lostCopyError(): HoldfastError {
  return new HoldfastError('CONDITION_FAILED', 'its copied rows were erased or purged meanwhile; restore it again')
}
