/**
 * Keeps the idempotency keys of repeated starts from changing in the days after a restore (decision 0146).
 *
 * Erasing runs starts new generations of `erasedRuns`, which changes the keys of every id. So a restored shard freezes a
 * copy of those counts, and writes a row for each id that it erases from then on. For an id without a row, the copy is
 * still correct.
 */
import { keys, NO_VALUE, type RowKey, type RowWrite, type UseCounts } from '../../../model/entity/rows.js'
import type { ShardServices } from '../services.js'
import { withHashedId } from './tombstones.js'

/** Providers redeliver a webhook for up to three days. */
const FROZEN_MS = 3 * 24 * 3_600_000

interface ErasedRun {
  readonly id: string
  readonly generation: number
  /** When its retention has ended, or would have. */
  readonly expiresAtMs: number
}

export function isRecentlyRestored(shard: ShardServices): boolean {
  return shard.nowMs() < shard.host.router.directory.pause.restoredAtMs + FROZEN_MS
}

export function frozenCountsOf({ fence }: ShardServices): UseCounts | undefined {
  const { frozenRuns } = fence.summary
  return frozenRuns === 'expired' ? undefined : frozenRuns
}

/** Makes sure that the next run with this id gets other keys. Returns the rows to write along with the erasure. */
export function countErasedRun(shard: ShardServices, { id, generation, expiresAtMs }: ErasedRun): RowWrite[] {
  const { summary } = shard.fence
  const before = summary.erasedRuns
  if (frozenCountsOf(shard) === undefined && isRecentlyRestored(shard)) summary.frozenRuns = before
  summary.onRunErased(id, generation)
  const frozen = frozenCountsOf(shard)
  if (frozen === undefined) return []
  const endsGeneration = before.generation === frozen.generation && summary.erasedRuns.generation > frozen.generation
  if (endsGeneration) maybeWarnOfLostGeneration(shard, expiresAtMs)
  return [{ key: erasedRunKey(shard, id), value: NO_VALUE }]
}

export async function wasErasedSinceFreeze(shard: ShardServices, id: string): Promise<boolean> {
  return (await shard.host.ports.db.getEntry(erasedRunKey(shard, id))) !== undefined
}

/** The original would have started the next generation when this run expired. Only an operator knows if it lived so long. */
function maybeWarnOfLostGeneration(shard: ShardServices, expiresAtMs: number): void {
  const { router, ports } = shard.host
  if (expiresAtMs > Math.min(router.directory.pause.restoredAtMs, shard.nowMs())) return
  const condition = `if the lost history has started runs of ${shard.definition.type} after about ${new Date(expiresAtMs).toISOString()}`
  ports.logger.log(
    'warn',
    `${condition}, repeating them may give new idempotency keys; compare with the provider's records`,
  )
}

function erasedRunKey({ key }: ShardServices, id: string): RowKey {
  return keys.index(key, 'erasedRuns', withHashedId({ shard: key, id }).id)
}
