/**
 * Tells the next user of an erased id from the earlier ones. A run gets other idempotency keys (decision 0146), and an
 * entity another incarnation (decision 0180).
 *
 * A shard's record counts the ids that it has erased, in `erasedRuns`, and both depend on the count of their id. The
 * counts have a bounded size: when they overflow, a new generation begins, which changes the result for every id.
 *
 * After a restore from a backup, that would be wrong. The work that was done after the backup (the *lost history*) is
 * repeated, and must get the keys that it had. So for some days a restored shard keeps a *frozen* copy of the counts,
 * and writes a row for each id that it erases. An id without such a row gets its count from the copy.
 */
import { keys, NO_VALUE, type RowKey, type RowWrite, type UseCounts } from '../../../model/entity/rows.js'
import { NO_USES } from '../../../model/entity/use-counts.js'
import { failureOf, type Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'
import type { ShardServices } from '../services.js'
import { type CleanedShard, eraseSpan, spanUnder } from './rows.js'
import { withHashedId } from './tombstones.js'

/** How long after a restore the copy is kept. Lost starts come again through webhooks, which are retried for three days. */
const FROZEN_MS = 3 * 24 * 3_600_000

/** Whether an entity in memory has a row that says that its id was erased since the freeze. Missing until a call needs it. */
const erasedSinceFreeze = new WeakMap<Activation, boolean>()

/** Returns the counts that apply to a new run or incarnation under the activation's id. */
export function erasedIdsFor(activation: Activation): UseCounts {
  const { shard } = activation
  const frozen = frozenCountsOf(shard)
  const isFrozenCopyCorrect = frozen !== undefined && erasedSinceFreeze.get(activation) === false
  return isFrozenCopyCorrect ? frozen : currentCountsOf(shard)
}

/** If `erasedIdsFor` needs a row that has not been read, returns true, reads the row, and then calls `resume`. */
export function maybeReadErasedSinceFreeze(activation: Activation, respond: Respond, resume: () => void): boolean {
  const { shard, key } = activation
  if (frozenCountsOf(shard) === undefined || erasedSinceFreeze.has(activation)) return false
  shard.read(() => shard.host.ports.db.getEntry(erasedIdKey(shard, key.id)), {
    done: (row) => {
      // If the id was erased during the read, `countErasedId` has already stored a newer answer.
      if (!erasedSinceFreeze.has(activation)) erasedSinceFreeze.set(activation, row !== undefined)
      resume()
    },
    failed: (error) => respond(failureOf(error)),
  })
  return true
}

/**
 * Counts the id of an entity that is being erased. Returns the rows to write along with the erasure.
 *
 * @param addUses - Returns the shard's counts with the uses of this id added.
 */
export function countErasedId(activation: Activation, addUses: (counts: UseCounts) => UseCounts): RowWrite[] {
  const { shard, key } = activation
  const { timeMs } = activation.requireMachine()
  const { summary } = shard.fence
  const before = currentCountsOf(shard)
  if (frozenCountsOf(shard) === undefined && isRecentlyRestored(shard)) summary.frozenRuns = before
  summary.erasedRuns = addUses(before)

  const frozen = frozenCountsOf(shard)
  erasedSinceFreeze.set(activation, frozen !== undefined)
  if (frozen === undefined) return []
  const endsGeneration =
    before.generation === frozen.generation && currentCountsOf(shard).generation > frozen.generation
  if (endsGeneration) maybeWarnOfLostGeneration(shard, timeMs + shard.definition.retentionMs)
  return [{ key: erasedIdKey(shard, key.id), value: NO_VALUE }]
}

/** Drops the frozen copy once its time is over. The counts go first, because they are wrong without their rows. */
export async function maybeDropFrozenCounts(shard: CleanedShard): Promise<void> {
  const { commits, fence, key } = shard
  if (fence.summary.frozenRuns === undefined || isRecentlyRestored(shard)) return
  fence.summary.frozenRuns = 'expired'
  await commits.flushed()
  await eraseSpan(shard, spanUnder(keys.index(key, 'erasedRuns')))
  if (shard.phase !== 'owned') return
  fence.summary.frozenRuns = undefined
  commits.add([])
}

function isRecentlyRestored(shard: ShardServices): boolean {
  return shard.nowMs() < shard.host.router.directory.pause.restoredAtMs + FROZEN_MS
}

function currentCountsOf({ fence }: ShardServices): UseCounts {
  return fence.summary.erasedRuns ?? NO_USES
}

function frozenCountsOf({ fence }: ShardServices): UseCounts | undefined {
  const { frozenRuns } = fence.summary
  return frozenRuns === 'expired' ? undefined : frozenRuns
}

/**
 * Called when an erasure ends the frozen generation. The original cluster would have erased the same id at `expiresAtMs`,
 * and begun the next generation then. If it lived that long, its later work had keys that the frozen copy does not give.
 * Only an operator knows how long it lived, so this logs a warning.
 */
function maybeWarnOfLostGeneration(shard: ShardServices, expiresAtMs: number): void {
  const { router, ports } = shard.host
  if (expiresAtMs > Math.min(router.directory.pause.restoredAtMs, shard.nowMs())) return
  const condition = `if the lost history has used new ids of ${shard.definition.type} after about ${new Date(expiresAtMs).toISOString()}`
  ports.logger.log(
    'warn',
    `${condition}, repeating that work may give new idempotency keys; compare with the provider's records`,
  )
}

function erasedIdKey({ key }: ShardServices, id: string): RowKey {
  return keys.index(key, 'erasedRuns', withHashedId({ shard: key, id }).id)
}
