/**
 * Makes sure that a run gets other idempotency keys than an erased run with the same id had (decision 0146). Otherwise
 * a payment provider, say, would take the new run's charge for a repetition of the old one.
 *
 * A shard's record counts how often each id was erased, in `erasedRuns`, and a run's keys depend on the count of its
 * id. The counts have a bounded size. When they overflow, a new *generation* begins, which changes the keys of every
 * id.
 *
 * After a restore from a backup, that would be wrong. The runs that were started after the backup (the *lost history*)
 * are started again, and must get the keys that they had. So for some days a restored shard keeps a *frozen* copy of
 * the counts, and writes a row for each id that it erases. An id without such a row gets its keys from the copy.
 */
import { keys, NO_VALUE, type RowKey, type RowWrite, type UseCounts } from '../../../model/entity/rows.js'
import type { RunEntityState } from '../../../model/workflow/state/run.js'
import { NO_USES, withUse } from '../../../model/workflow/state/use-counts.js'
import { failureOf } from '../../base/messages.js'
import type { Activation } from '../../owner/activation.js'
import type { HeldCalls } from '../../owner/driver.js'
import { deletesOf } from '../../owner/erasure/rows.js'
import { withHashedId } from '../../owner/erasure/tombstones.js'
import type { ShardServices } from '../../owner/services.js'
import type { Shard } from '../../owner/shard.js'
import { ERASED_ROWS_MAX, readKeys } from './read-keys.js'

/**
 * How long after a restore the copy is kept. Lost starts come again through webhooks, which are retried for three days.
 */
const FROZEN_MS = 3 * 24 * 3_600_000

/** Whether a run in memory has a row that says that its id was erased since the freeze. Missing until a call needs it. */
const erasedSinceFreeze = new WeakMap<Activation, boolean>()

/** Returns the counts from which a run that starts under the activation's id derives its keys. */
export function erasedRunCountsFor(activation: Activation): UseCounts {
  const { shard } = activation
  const frozen = frozenCountsOf(shard)
  const isFrozenCopyCorrect = frozen !== undefined && erasedSinceFreeze.get(activation) === false
  return isFrozenCopyCorrect ? frozen : currentCountsOf(shard)
}

/** If `erasedRunCountsFor` needs a row that has not been read, returns true, reads the row, and then calls `resume`. */
export function maybeReadErasedSinceFreeze(
  activation: Activation,
  { respond }: HeldCalls,
  resume: () => void,
): boolean {
  const { shard, key } = activation
  if (frozenCountsOf(shard) === undefined || erasedSinceFreeze.has(activation)) return false
  shard.read(() => shard.host.ports.db.getEntry(erasedRunKey(shard, key.id)), {
    done: (row) => {
      // If the run was erased during the read, `countErasedRun` has already stored a newer answer.
      if (!erasedSinceFreeze.has(activation)) erasedSinceFreeze.set(activation, row !== undefined)
      resume()
    },
    failed: (error) => respond(failureOf(error)),
  })
  return true
}

/** Makes sure that the next run with this one's id gets other keys. Returns the rows to write along with the erasure. */
export function countErasedRun(activation: Activation): RowWrite[] {
  const { shard, key } = activation
  const { state, timeMs } = activation.requireMachine()
  const generation = (state as RunEntityState).run?.generation
  const canIdBeReused = generation !== undefined
  if (!canIdBeReused) return []

  const { summary } = shard.fence
  const before = currentCountsOf(shard)
  if (frozenCountsOf(shard) === undefined && isRecentlyRestored(shard)) summary.frozenRuns = before
  // A run from an earlier generation need not be counted, because the next run with its id gets other keys anyway.
  // Retention erases only old runs, so it begins at most one generation per retention period.
  if (generation === before.generation) summary.erasedRuns = withUse(before, key.id)

  const frozen = frozenCountsOf(shard)
  erasedSinceFreeze.set(activation, frozen !== undefined)
  if (frozen === undefined) return []
  const endsGeneration =
    before.generation === frozen.generation && currentCountsOf(shard).generation > frozen.generation
  if (endsGeneration) maybeWarnOfLostGeneration(shard, timeMs + shard.definition.retentionMs)
  return [{ key: erasedRunKey(shard, key.id), value: NO_VALUE }]
}

export function hasExpiredFrozenCounts(shard: ShardServices): boolean {
  return shard.fence.summary.frozenRuns !== undefined && !isRecentlyRestored(shard)
}

/**
 * Deletes the frozen copy and its rows. The copy is marked 'expired' first, because it is wrong without all its rows.
 */
export async function dropFrozenCounts(shard: Shard): Promise<void> {
  const { commits, fence, key } = shard
  fence.summary.frozenRuns = 'expired'
  // A tilde sorts after every character of a hashed id.
  const end = keys.index(key, 'erasedRuns', '~')
  for (let start = keys.index(key, 'erasedRuns'); ; ) {
    await commits.flushed()
    const page = await readKeys(shard, { start, end, limit: ERASED_ROWS_MAX })
    commits.add(deletesOf(page))
    const last = page.at(-1)
    if (last === undefined) break
    start = last
  }
  fence.summary.frozenRuns = undefined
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
 * Called when the erasure of a run ends the frozen generation. The original cluster would have erased the same run at
 * `expiresAtMs`, and begun the next generation then. If it lived that long, its later runs had keys that the frozen
 * copy does not give. Only an operator knows how long it lived, so this logs a warning.
 */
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
