/** The owner's side of `App.eraseHistory` (decision 0142). Every step can be repeated, so a retry completes the work. */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { StoredCommit } from '../../../model/entity/commit.js'
import { renewedOriginRow } from '../../../model/entity/live/state.js'
import { type EntityKey, entityName, keys, type RowKey, type Snapshot } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values.js'
import { rowsOldestFirst } from '../../base/log.js'
import type { Obstacle } from '../../base/messages.js'
import { readRetentionHolds } from '../consumer-holds.js'
import { readLiveState } from '../live/loop.js'
import { eraseEntity } from './erase-entity.js'
import { redactCommit } from './redact.js'
import {
  type CleanedShard,
  deletesOf,
  eraseLog,
  eraseRecords,
  findRetentionEntries,
  pages,
  sharedDelete,
  write,
} from './rows.js'

const REMEMBERED_CALLS_MAX = 10_000
const IN_USE = 'it keeps being called; try again'

/** Erases an entity's history at least up to a revision. If the entity is deleted, this purges its log. */
export async function eraseHistory(shard: CleanedShard, id: string, requested: number): Promise<Obstacle | null> {
  const { type } = shard.definition
  if (!shard.definition.isUserCode) throw invalidArgument('the type', type, 'an entity type')
  const activation = await shard.load(id)
  const { key, exists, revision: latest, nextRevision, pending } = activation.requireMachine()
  // Dead letters outlive a log that retention has purged. Its revisions were below those of the next log.
  const upTo = exists ? Math.min(requested, latest) : nextRevision - 1
  const message = [...pending.messages.values()].find(({ revision }) => revision <= upTo)
  if (message !== undefined) {
    const advice = `see: holdfast outbox list ${entityName(key)} --app ${shard.key.app}`
    return `its message ${message.name} to ${message.type}/${message.to} is not delivered yet; ${advice}`
  }
  await shard.commits.flushed()
  if (await hasRowsUpTo(shard, keys.index(shard.key, 'deadLetters', id), upTo))
    return `it has dead letters; resend or discard them, see: holdfast dead-letter list ${type} --app ${shard.key.app}`
  if (latest === 0) {
    await recordErasure(shard)
    return (await findConsumerObstacle(shard, id, { upTo, version: 0 })) ?? purge(shard, key, latest)
  }

  const revision = (await shard.fetch(() => findSnapshot(shard, key, upTo))) ?? (await writeSnapshot(shard, id))
  const last = await shard.fetch(() => shard.host.ports.db.getEntry<StoredCommit>(keys.commit(key, revision)))
  if (last === undefined) return IN_USE
  const obstacle = await findConsumerObstacle(shard, id, { upTo, version: last.value.erased ? 0 : last.version })
  if (obstacle !== null) return obstacle

  await recordErasure(shard)
  await eraseRecords(shard, key, last.version)
  await redactCommit(shard, key, { revision, callsMax: REMEMBERED_CALLS_MAX })
  if (revision > 1) await eraseLog(shard, key, revision - 1)
  await eraseCopies(shard, key)
  return exists ? null : purge(shard, key, revision)
}

/** Backups still hold the history, even if the log has expired, and a partial restore must not bring it back unasked. */
function recordErasure(shard: CleanedShard): Promise<void> {
  shard.fence.summary.historyErasedAt = shard.nowMs()
  if (shard.phase === 'owned') shard.commits.add([])
  return shard.commits.flushed()
}

/** `prefix` is followed by a revision in the keys. */
async function hasRowsUpTo(shard: CleanedShard, prefix: RowKey, revision: number): Promise<boolean> {
  for await (const page of pages(shard, { start: prefix, end: [...prefix, revision + 1] })) return page.length > 0
  return false
}

/**
 * Returns the revision of the first snapshot that holds nothing of the history up to `upTo`. All attempts of an erasure
 * thus wait for consumers to reach the same commit, however busy the entity is.
 */
async function findSnapshot({ host }: CleanedShard, key: EntityKey, upTo: number): Promise<number | null> {
  const after = Math.max(0, upTo - 1)
  for await (const { rowType, revision, bytes } of rowsOldestFirst(host.ports.db, key, { after })) {
    if (rowType === 'snapshot' && decode<Snapshot>(bytes).messages.every((each) => each.revision > upTo))
      return revision
  }
  return null
}

async function writeSnapshot(shard: CleanedShard, id: string): Promise<number> {
  const machine = (await shard.load(id)).requireMachine()
  const { revision, key } = machine
  if (!machine.hasSnapshot) {
    const row = machine.snapshotRow()
    if (row === null) throw new HoldfastError('TOO_LARGE', `${entityName(key)} is too large for a snapshot; shrink it`)
    write(shard, [row])
  }
  await shard.commits.flushed()
  return revision
}

/** A consumer that missed the commit which removes a user would keep that user in its output for ever. */
async function findConsumerObstacle(
  shard: CleanedShard,
  id: string,
  { upTo, version }: { upTo: number; version: number },
): Promise<Obstacle | null> {
  const { app } = shard.key
  const advice = `see: holdfast consumer list --app ${app}`
  for (const { consumer, partition, consumedVersion } of await shard.fetch(() => readRetentionHolds(shard))) {
    if (consumedVersion < version)
      return `the consumer ${consumer} has not read it yet; let it catch up or delete it, ${advice}`
    if (await hasRowsUpTo(shard, keys.index({ app, type: consumer, number: partition }, 'failedCommits', id), upTo))
      return `the consumer ${consumer} has dead-lettered some of it; retry or skip those commits, ${advice}`
  }
  return null
}

/** Erases the events in memory, and the old durable state from which a live state began. */
async function eraseCopies(shard: CleanedShard, key: EntityKey): Promise<void> {
  const before = await shard.load(key.id)
  before.onHistoryErased()
  await shard.commits.flushed()
  const stored = await shard.fetch(() => readLiveState(shard.host.ports.db, key))
  if (stored.origin === undefined) return
  const activation = await shard.load(key.id)
  const machine = activation.requireMachine()
  if (machine.exists) write(shard, [activation.guard.run(() => renewedOriginRow(machine, stored))])
}

/** Removes the rows that still have the id of a deleted entity. */
async function purge(shard: CleanedShard, key: EntityKey, revision: number): Promise<Obstacle | null> {
  // Records outlive the log that retention has purged.
  if (revision === 0 && (await eraseRecords(shard, key, shard.fence.recordVersion)) === 0) return null
  const entries = await findRetentionEntries(shard, key.id)
  const activation = await shard.load(key.id)
  const machine = activation.requireMachine()
  if (machine.exists) return null
  if (machine.revision !== revision || !activation.isSettled || shard.phase !== 'owned') return IN_USE
  if (revision > 0)
    eraseEntity(activation, deletesOf([keys.snapshot(key, revision), keys.commit(key, revision)]), 'tombstone')
  for (const entry of entries) write(shard, [sharedDelete(entry)])
  return null
}
