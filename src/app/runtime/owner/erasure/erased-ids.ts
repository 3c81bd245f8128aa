/**
 * Tells the next user of an erased id from the earlier ones. A run gets other idempotency keys (decision 0146), and an
 * entity another incarnation (decision 0180).
 *
 * A shard's record counts the ids that it has erased, in `erasedRuns`, and both depend on the count of their id. The
 * counts have a bounded size: when they overflow, a new generation begins, which changes the result for every id.
 *
 * After a restore from a backup, that would be wrong. The work that was done after the backup (the *lost history*) is
 * repeated, and must get the keys that it had. So for some days a restored shard keeps a *frozen* copy of the counts,
 * and writes a row for each id that it erases. A run whose id has no such row gets its count from the copy. An entity
 * always does, because its row names its last incarnation.
 */
import { laterOf, type PurgedLogs } from '../../../model/entity/incarnation.js'
import {
  type Incarnation,
  keys,
  NO_VALUE,
  type RowKey,
  type RowWrite,
  type UseCounts,
} from '../../../model/entity/rows.js'
import { NO_USES } from '../../../model/entity/use-counts.js'
import { failureOf, type Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'
import type { ShardServices } from '../services.js'
import { type CleanedShard, eraseSpan, spanUnder } from './rows.js'
import { withHashedId } from './tombstones.js'

/** How long after a restore the copy is kept. Lost starts come again through webhooks, which are retried for three days. */
const FROZEN_MS = 3 * 24 * 3_600_000

/** What the rows say about an id since the freeze. Only an entity has an incarnation. */
interface SinceFreeze {
  /** False if the id has been erased in memory, but its earlier rows have not been read. */
  readonly isComplete: boolean
  readonly isErased: boolean
  readonly latest?: Incarnation | undefined
}

/** An entity in memory has no entry until a call needs it. */
const sinceFreeze = new WeakMap<Activation, SinceFreeze>()

/** Returns the counts that apply to a new run under the activation's id. */
export function erasedIdsFor(activation: Activation): UseCounts {
  const { shard } = activation
  const frozen = frozenCountsOf(shard)
  const isFrozenCopyCorrect = frozen !== undefined && sinceFreeze.get(activation)?.isErased === false
  return isFrozenCopyCorrect ? frozen : currentCountsOf(shard)
}

/** Returns what the next incarnation under the activation's id follows. */
export function purgedLogsOf(activation: Activation): PurgedLogs {
  const { shard } = activation
  const frozen = frozenCountsOf(shard)
  const known = sinceFreeze.get(activation)
  if (frozen === undefined || known === undefined) return { counts: currentCountsOf(shard) }
  return { counts: frozen, latest: known.latest }
}

/** If `erasedIdsFor` or `purgedLogsOf` needs a row that has not been read, returns true, reads the row, and then calls `resume`. */
export function maybeReadErasedSinceFreeze(activation: Activation, respond: Respond, resume: () => void): boolean {
  const { shard, key } = activation
  if (frozenCountsOf(shard) === undefined || sinceFreeze.get(activation)?.isComplete) return false
  shard.read(() => readSinceFreeze(shard, key.id), {
    done: (stored) => {
      // The id may have been erased during the read.
      sinceFreeze.set(activation, merged(stored, sinceFreeze.get(activation)))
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
  const { timeMs, incarnations } = activation.requireMachine()
  const { summary } = shard.fence
  const before = currentCountsOf(shard)
  if (frozenCountsOf(shard) === undefined && isRecentlyRestored(shard)) summary.frozenRuns = before
  summary.erasedRuns = addUses(before)

  const frozen = frozenCountsOf(shard)
  if (frozen === undefined) {
    sinceFreeze.delete(activation)
    return []
  }
  const { latest } = incarnations
  sinceFreeze.set(activation, merged({ isComplete: false, isErased: true, latest }, sinceFreeze.get(activation)))
  const endsGeneration =
    before.generation === frozen.generation && currentCountsOf(shard).generation > frozen.generation
  if (endsGeneration) maybeWarnOfLostGeneration(shard, timeMs + shard.definition.retentionMs)
  // Each incarnation has a row of its own, because one that was restored from a backup must not hide a later one.
  const suffix = latest === undefined ? [] : [latest.generation, latest.count]
  return [{ key: [...erasedIdKey(shard, key.id), ...suffix], value: NO_VALUE }]
}

async function readSinceFreeze(shard: ShardServices, id: string): Promise<SinceFreeze> {
  const prefix = erasedIdKey(shard, id)
  for await (const { key } of shard.host.ports.db.scan({ ...spanUnder(prefix), reverse: true, limit: 1 })) {
    const [generation, count] = (key as RowKey).slice(prefix.length) as [] | [number, number]
    const latest = generation === undefined || count === undefined ? undefined : { generation, count }
    return { isComplete: true, isErased: true, latest }
  }
  return { isComplete: true, isErased: false }
}

function merged(a: SinceFreeze, b: SinceFreeze = a): SinceFreeze {
  const latest = laterOf(a.latest, b.latest)
  return { isComplete: a.isComplete || b.isComplete, isErased: a.isErased || b.isErased, latest }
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
