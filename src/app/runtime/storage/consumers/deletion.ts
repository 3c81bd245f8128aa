/**
 * Deletes a consumer.
 *
 * First, one write replaces its registration with a marker row. From then on, the entity type no longer keeps old
 * commits for it. Then its rows are purged, and the marker last. The name cannot be registered again while the marker
 * exists, so whoever finds the marker finishes an interrupted purge.
 */
import type { BatchOperation, Holdfast } from '../../../../client/types.js'
import { deployKeys } from '../../../../common/base/app-keys.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { commitAt } from '../../../model/consumer/partition.js'
import {
  type EntityTypeRow,
  keys,
  type RowKey,
  registryChange,
  type ShardKey,
  type ShardRecord,
} from '../../../model/entity/rows.js'
import { hostLabel } from '../../../model/entity/shard/host-name.js'
import { readAppRegistry } from '../../routing/directory.js'
import { HOST_EXPIRY_MS } from '../../routing/failure-detector.js'
import { shardsOf } from '../inspect/lists.js'

const PAGE_ROWS = 500
const ATTEMPTS_MAX = 10

/** The fields of deploy/rows.ts that say which code a deployed app runs. This layer may not import that file. */
interface DeployRows {
  readonly spec: { readonly release: number | null; readonly isStopped: boolean }
  readonly plan: { readonly healthyRelease?: number | null }
  readonly manifest: { readonly manifest?: { readonly types: readonly { readonly type: string }[] } }
}

/** Returns false if there is no such consumer. `nowMs` is the cluster time. */
export async function deleteConsumer(db: Holdfast, app: string, name: string, nowMs: number): Promise<boolean> {
  const key = keys.entityTypes(app, name)
  const stored = await db.getEntry<EntityTypeRow>(key)
  if (stored?.value.category !== 'consumer') return purgeDeletedConsumer(db, app, name)
  await expectNotHosted(db, app, name, nowMs)
  await expectNotDeployed(db, app, name)
  const markerVersion = await tryBatch(db, [
    { check: key, ifVersion: stored.version },
    { delete: key },
    { put: keys.deletedConsumer(app, name), value: stored.value, codec: 'msgpack' },
    registryChange(app),
  ])
  if (markerVersion === null) return deleteConsumer(db, app, name, nowMs)
  await purgeDeletedConsumer(db, app, name)
  return true
}

/** Finishes the deletion of a consumer. Returns false if none is in progress. */
export async function purgeDeletedConsumer(db: Holdfast, app: string, name: string): Promise<boolean> {
  const key = keys.deletedConsumer(app, name)
  const marker = await db.getEntry<EntityTypeRow>(key)
  if (marker === undefined) return false
  const markerUnchanged = { check: key, ifVersion: marker.version }
  const { shards, source } = marker.value
  for (const shard of shardsOf({ app, type: name, shards })) {
    for (let attempt = 1; !(await tryPurge(db, shard, markerUnchanged)); attempt++) {
      // Someone else has finished, and the rows may belong to a new consumer by now.
      if ((await db.getEntry(key))?.version !== marker.version) return true
      if (attempt === ATTEMPTS_MAX) throw stillWritten(app, name)
    }
    await tryBatch(db, [markerUnchanged, { delete: keys.origin(shard, source!, shards) }])
  }
  await tryBatch(db, [markerUnchanged, { delete: key }])
  return true
}

/**
 * Throws if a live host runs the consumer. Safety does not depend on this: the purge takes over the consumer's shards,
 * so the writes of an overlooked host fail, and it then leaves the consumer idle.
 */
async function expectNotHosted(db: Holdfast, app: string, name: string, nowMs: number): Promise<void> {
  const { hosts } = await readAppRegistry(db, app)
  const running = [...hosts].filter(([, { entityTypes, silentSinceMs, writtenMs }]) => {
    const isAlive = silentSinceMs === null && nowMs - writtenMs <= HOST_EXPIRY_MS
    return isAlive && entityTypes.some(({ type }) => type === name)
  })
  if (running.length === 0) return
  const problem = `the consumer ${name} is still run by ${running.map(([host]) => hostLabel(host)).join(', ')}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; remove it from the code and deploy, or stop those hosts`)
}

/**
 * Throws if the deployed code still has the consumer. An idle app sleeps without any host, and its next host would
 * create the consumer anew, and repeat all of its effects.
 */
async function expectNotDeployed(db: Holdfast, app: string, name: string): Promise<void> {
  if ((await db.getEntry(deployKeys.deployed(app))) === undefined) return
  const spec = await db.get<DeployRows['spec']>(deployKeys.spec(app))
  const plan = await db.get<DeployRows['plan']>(deployKeys.plan(app))
  // An app sleeps only once its active release has proved healthy.
  const release = plan?.healthyRelease ?? spec?.release ?? null
  if (release === null || spec?.isStopped) return
  const row = await db.get<DeployRows['manifest']>(deployKeys.manifest(app, release))
  if (!row?.manifest?.types.some(({ type }) => type === name)) return
  const problem = `release ${release} of ${app} still exports the consumer ${name}, and would create it anew`
  const advice = `remove it from the code and deploy, or first run \`holdfast app stop ${app}\``
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

/**
 * Takes over the shard of one of the consumer's partitions by rewriting its shard record, on which every owner's writes
 * are conditional. Then it deletes the shard's other rows. Returns false if someone else has written the record
 * meanwhile, or if the marker has changed.
 *
 * The record stays, so that the writes of earlier owners keep failing. Its `purgedRevision` also makes a new consumer
 * of the same name continue the revisions. Message ids contain the revision, so receivers would otherwise take the new
 * consumer's messages for duplicates.
 */
async function tryPurge(db: Holdfast, shard: ShardKey, markerUnchanged: BatchOperation): Promise<boolean> {
  const recordKey = keys.shardRecord(shard)
  const found = await db.getEntry<ShardRecord>(recordKey)
  if (found === undefined) return true
  const { sequence, schemaVersion, lastCommitAt = 0, erasedAt = 0, purgedRevision = 0 } = found.value
  const record = {
    claimId: 'deleted',
    sequence,
    schemaVersion,
    erasedAt: Math.max(erasedAt, lastCommitAt),
    purgedRevision,
  }
  const commit = (ifVersion: number, operations: readonly BatchOperation[]) => {
    record.sequence++
    return tryBatch(db, [
      { check: recordKey, ifVersion },
      { put: recordKey, value: record, codec: 'msgpack' },
      ...operations,
    ])
  }
  const span = {
    start: [...recordKey, null],
    end: keys.shardRecord({ app: shard.app, type: shard.type, number: shard.number + 1 }),
  }
  let version = await commit(found.version, [markerUnchanged])
  while (version !== null) {
    const rows = db.scan({ ...span, limit: PAGE_ROWS, keysOnly: true })
    const page = await Array.fromAsync(rows, ({ key }) => key as RowKey)
    if (page.length === 0) return true
    record.purgedRevision = Math.max(record.purgedRevision, ...page.map((key) => commitAt(key)?.revision ?? 0))
    span.start = page.at(-1) as typeof span.start
    version = await commit(
      version,
      page.map((key) => ({ delete: key })),
    )
  }
  return false
}

/** Returns the version of the write, or null if a condition has failed. */
async function tryBatch(db: Holdfast, operations: readonly BatchOperation[]): Promise<number | null> {
  try {
    return (await db.batch(operations)).version
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'CONDITION_FAILED') return null
    throw error
  }
}

function stillWritten(app: string, name: string): HoldfastError {
  const problem = `the consumer ${name} is deleted, but another process keeps its rows from being removed`
  return new HoldfastError('UNAVAILABLE', `${problem}; repeat with: holdfast consumer delete ${name} --app ${app}`)
}
