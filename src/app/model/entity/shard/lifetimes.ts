/**
 * Decides how long a shard keeps its data when a deploy changes `retention` or `expireAfter`.
 *
 * A longer duration applies at once. A shorter one applies once it has passed since the deploy, and until then the
 * earlier one stays in force. So a typo or a rollback deletes nothing at once, and shortening never keeps data longer.
 *
 * The shard's record has the durations of its last owner. The first owner with other ones stands for the deploy.
 */
import type { EntityDefinition } from '../definition.js'
import { commitLifetimeMs } from '../log/retention.js'
import type { LifetimeKind, Lifetimes, StoredShardSummary } from '../rows.js'

type Durations = Pick<EntityDefinition, 'retentionMs' | 'expireAfterMs'>
type Summary = Pick<StoredShardSummary, 'lifetimes' | 'lastCommitAt' | 'expireAfterMs'>

const KINDS: readonly LifetimeKind[] = ['history', 'remains', 'idle']
const FOREVER = Number.POSITIVE_INFINITY

/** Returns what a new owner must store as the shard's lifetimes, or null if they stay as they are. */
export function changedLifetimes(definition: EntityDefinition, summary: Summary, nowMs: number): Lifetimes | null {
  // The durations of the built-in types other than workflows are constants.
  if (!definition.isUserCode && definition.log.isTrimmed) return null
  const next = lifetimesFrom(definition)
  const stored = summary.lifetimes
  if (stored !== undefined && KINDS.every((kind) => declaredMs(stored, kind) === declaredMs(next, kind))) return null
  if (!summary.lastCommitAt) return next
  // An owner of 0.8.0 has not stored its retention. To assume that it was longer would stop all deletions for a whole
  // retention after the upgrade.
  const before = stored ?? lifetimesFrom({ ...definition, expireAfterMs: summary.expireAfterMs ?? FOREVER })
  const earlier: Lifetimes['earlier'] = {}
  for (const kind of KINDS) {
    const ms = lifetimeAt(before, kind, nowMs)
    const nextMs = declaredMs(next, kind)
    if (ms <= nextMs) continue
    const isUnchanged = nextMs === declaredMs(before, kind)
    earlier[kind] = isUnchanged ? before.earlier![kind]! : { ms: ms === FOREVER ? null : ms, untilMs: nowMs + nextMs }
  }
  // 0.8.0 has not adapted the retention index to any change, so its entries may be missing too.
  const mayLackEntries = stored === undefined || earlier.history !== undefined || earlier.remains !== undefined
  const reindexFromMs = mayLackEntries && definition.log.isTrimmed ? nowMs : before.reindexFromMs
  return {
    ...next,
    ...(Object.keys(earlier).length > 0 && { earlier }),
    ...(reindexFromMs !== undefined && { reindexFromMs }),
  }
}

/** Returns the lifetimes of a shard whose record is up to date with the definition. */
export function lifetimesOf(definition: Durations, summary: Summary): Lifetimes {
  return summary.lifetimes ?? lifetimesFrom(definition)
}

/** Returns the age at which data of a kind is deleted at the time `nowMs`, or Infinity. */
export function lifetimeAt(lifetimes: Lifetimes, kind: LifetimeKind, nowMs: number): number {
  const earlier = lifetimes.earlier?.[kind]
  return earlier !== undefined && nowMs < earlier.untilMs ? (earlier.ms ?? FOREVER) : declaredMs(lifetimes, kind)
}

/** Returns the time until which an earlier duration keeps data whose age counts from `fromMs`, or 0 if there is none. */
export function protectedUntilMs(lifetimes: Lifetimes | undefined, kind: LifetimeKind, fromMs: number): number {
  const earlier = lifetimes?.earlier?.[kind]
  return earlier === undefined ? 0 : Math.min(fromMs + (earlier.ms ?? FOREVER), earlier.untilMs)
}

function lifetimesFrom({ retentionMs, expireAfterMs }: Durations): Lifetimes {
  return { ...(retentionMs < FOREVER && { retentionMs }), ...(expireAfterMs < FOREVER && { expireAfterMs }) }
}

function declaredMs({ retentionMs = FOREVER, expireAfterMs = FOREVER }: Lifetimes, kind: LifetimeKind): number {
  return { history: retentionMs, remains: commitLifetimeMs({ retentionMs }), idle: expireAfterMs }[kind]
}
