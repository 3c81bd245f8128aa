/** Applies a changed `retention` or `expireAfter` to the entities that nobody calls. See lifetimes.ts for the rule. */

import type { EntityDefinition } from '../../model/entity/definition.js'
import { needsExpiryTimer } from '../../model/entity/lifecycle/expiry.js'
import { commitLifetimeMs, retentionIndexRow, retentionIndexTime } from '../../model/entity/log/retention.js'
import { keys, parseIdIndexKey, parseRetentionKey, type StoredShardSummary } from '../../model/entity/rows.js'
import { changedLifetimes } from '../../model/entity/shard/lifetimes.js'
import { allEntities, type CleanedShard, pages, spanUnder, write } from './erasure/rows.js'

/** Notes the definition's durations in the record of a shard that has just been claimed, even if its app is paused. */
export function adoptLifetimes(shard: CleanedShard): void {
  const { definition } = shard
  const { summary } = shard.fence
  const changed = changedLifetimes(definition, summary, shard.nowMs())
  const isEmpty = summary.lastCommitAt === 0
  // The summary promises that every entity has an expiry timer of at most this duration. That holds at once for an
  // empty shard, or for a longer duration. A shorter one needs `backfillExpiry` first.
  if (isEmpty || definition.expireAfterMs > summary.expireAfterMs) summary.expireAfterMs = definition.expireAfterMs
  if (changed === null) return
  summary.lifetimes = changed
  // An empty batch writes the shard's record.
  if (!isEmpty) shard.commits.add([])
}

/** Returns whether a shard needs an owner because its type's durations have changed. */
export function hasLifetimeWork(definition: EntityDefinition, summary: StoredShardSummary, nowMs: number): boolean {
  if (needsExpiryBackfill(definition, summary) || summary.lifetimes?.reindexFromMs !== undefined) return true
  return Boolean(summary.lastCommitAt) && changedLifetimes(definition, summary, nowMs) !== null
}

/** Does what the last change has left to do. If this is interrupted, it starts again. */
export async function applyLifetimes(shard: CleanedShard): Promise<void> {
  await maybeReindexLogs(shard)
  if (needsExpiryBackfill(shard.definition, shard.fence.summary) && !hasOlderHosts(shard)) await backfillExpiry(shard)
}

/** Returns whether a deploy has added or shortened `expireAfter`, and the shard's idle entities do not know yet. */
export function needsExpiryBackfill(
  definition: Pick<EntityDefinition, 'expireAfterMs'>,
  summary: Pick<StoredShardSummary, 'expireAfterMs'>,
): boolean {
  return definition.expireAfterMs < (summary.expireAfterMs ?? Number.POSITIVE_INFINITY)
}

/**
 * Gives every log an entry in the retention index, as if it had a commit at the time of the change. Under `'forever'`
 * an existing entity has none, and under a longer retention its entries may lie months ahead. No entity is loaded.
 */
async function maybeReindexLogs(shard: CleanedShard): Promise<void> {
  const { definition, key: shardKey } = shard
  const { summary } = shard.fence
  const { reindexFromMs, ...settled } = summary.lifetimes ?? {}
  if (reindexFromMs === undefined) return
  const addEntry = (id: string) =>
    write(shard, [retentionIndexRow({ shard: shardKey, id }, retentionIndexTime(definition, id, reindexFromMs))])
  // The logs of entities that do not exist are listed only here.
  const start = keys.index(shardKey, 'retention', shard.nowMs() + commitLifetimeMs(definition))
  for await (const page of pages(shard, { start, end: keys.index(shardKey, 'retention', []) })) {
    for (const { kind, id, ms } of page.map(({ key }) => parseRetentionKey(key))) {
      if (kind !== 'log') continue
      addEntry(id)
      write(shard, [retentionIndexRow({ shard: shardKey, id }, ms, null)])
    }
    await shard.commits.flushed()
  }
  for await (const page of pages(shard, spanUnder(keys.index(shardKey, 'all')))) {
    for (const { key } of page) addEntry(parseIdIndexKey(key).id)
    await shard.commits.flushed()
  }
  if (shard.phase !== 'owned') return
  summary.lifetimes = settled
  shard.commits.add([])
}

/**
 * Sets the expiry timers of a shard's existing entities. They count from now, so that a deploy deletes nothing at once.
 * An entity that cannot be loaded is skipped: it gets its timer with its next command.
 */
async function backfillExpiry(shard: CleanedShard): Promise<void> {
  for await (const activation of allEntities(shard)) {
    const { machine } = activation
    if (machine !== null && needsExpiryTimer(machine, shard.nowMs())) activation.transition(() => {})
  }
  if (shard.phase !== 'owned') return
  shard.fence.summary.expireAfterMs = shard.definition.expireAfterMs
  shard.commits.add([])
}

/** Returns whether a live host runs an older version of the type. This host's release may then still be rolled back. */
function hasOlderHosts({ host, definition }: CleanedShard): boolean {
  return [...host.router.directory.hosts.values()].some(({ entityTypes }) =>
    entityTypes.some(({ type, schemaVersion }) => type === definition.type && schemaVersion < definition.schemaVersion),
  )
}
