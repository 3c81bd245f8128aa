/**
 * Lets `holdfast dev` deploy entity types whose state has changed without a migration (decision 0078). It prepares the
 * stored data for the new code, so hosts check it as strictly as they do in production.
 */

import { changedKeys, mergeCollections } from '../../src/app/model/entity/collections/registration.js'
import { type EntityTypeRow, keys, registryChange, shardNumber } from '../../src/app/model/entity/rows.js'
import {
  type Backfill,
  diffFields,
  type Field,
  type FieldChanges,
  fieldName,
  haveSameParent,
  mergeFields,
} from '../../src/app/model/entity/state/fields.js'
import { entityExists, readTail } from '../../src/app/runtime/base/log.js'
import { hasEntities, newMembers } from '../../src/app/runtime/host/register.js'
import { entityIds } from '../../src/app/runtime/storage/inspect/lists.js'
import type { Manifest, ManifestType } from '../../src/platform/deploy/manifest.js'
import { readManifests } from '../../src/platform/deploy/release-history.js'
import { readSpec } from '../../src/platform/deploy/spec.js'
import type { Activated, DeployContext, DeployOptions } from '../../src/platform/deploy/types.js'

/** Changes after which stored entities can be used only by losing some of their data. */
export interface Conflict {
  readonly types: readonly string[]
  readonly problems: readonly string[]
  /** Whether the entities can be kept, with the initial values of the changed fields. */
  readonly canKeep: boolean
}

export type Resolution = 'keep' | 'delete'

export interface StateChangeDeps {
  readonly deployment: DeployContext
  /** Throws to refuse the release. */
  resolve(conflict: Conflict): Resolution
  deleteEntities(type: string, ids: AsyncIterable<string>): Promise<void>
  log(line: string): void
}

/** How a release changes one entity type that has been hosted before. */
interface TypeChange extends Omit<Conflict, 'types'> {
  readonly next: ManifestType
  readonly row: EntityTypeRow
  readonly rowVersion: number
  readonly fields: FieldChanges
  readonly hasData: boolean
}

/** What a deploy would refuse must not block an edit. A run that diverges is reported as a warning. */
const CONFIRMATIONS = { drop: 'any', raiseVersion: true, allowDivergence: true, minHealthyTime: 0 } as const

/** Calls `deploy` with the options for development, and adapts the stored entities to its release. */
export async function deployWithStateChanges(
  deps: StateChangeDeps,
  deploy: (options: DeployOptions) => Promise<Activated>,
): Promise<Activated> {
  let doomed: readonly ManifestType[] = []
  const adaptEntities = async (manifest: Manifest) => {
    const changes = await readChanges(deps.deployment, manifest)
    const conflicting = changes.filter(({ problems }) => problems.length > 0)
    const resolution = conflicting.length === 0 ? 'keep' : deps.resolve(conflictOf(conflicting))
    if (resolution === 'delete') doomed = conflicting.map(({ next }) => next)
    for (const change of changes) {
      await updateRegistration(deps.deployment, change)
      if (!doomed.includes(change.next)) reportBackfills(change, deps.log)
    }
  }
  const activated = await deploy({ ...CONFIRMATIONS, adaptEntities })
  // Deleting comes last, so that a release that fails costs no data, and the old code cannot create entities again.
  for (const { type, shards } of doomed) {
    const { db, app } = deps.deployment
    await deps.deleteEntities(type, entityIds(db, { app, type, shards }, 'all'))
    deps.log(`deleted the entities of ${type}`)
  }
  return activated
}

function conflictOf(changes: readonly TypeChange[]): Conflict {
  return {
    types: changes.map(({ next }) => next.type),
    problems: changes.flatMap(({ next, problems }) => problems.map((problem) => `${next.type}: ${problem}`)),
    canKeep: changes.every(({ canKeep }) => canKeep),
  }
}

async function readChanges(deployment: DeployContext, { types }: Manifest): Promise<TypeChange[]> {
  const { release } = await readSpec(deployment)
  const active = release === null ? undefined : (await readManifests(deployment, [release])).get(release)
  const entityTypes = types.filter(({ category }) => category === 'entity')
  const changes = entityTypes.map((next) =>
    readChange(
      deployment,
      next,
      active?.types.find(({ type }) => type === next.type),
    ),
  )
  return (await Promise.all(changes)).filter((change) => change !== null)
}

async function readChange(
  deployment: DeployContext,
  declared: ManifestType,
  running: ManifestType | undefined,
): Promise<TypeChange | null> {
  const { db, app } = deployment
  const entry = await db.getEntry<EntityTypeRow>(keys.entityTypes(app, declared.type))
  if (entry === undefined) return null
  const row = entry.value
  const next = { ...declared, shards: row.shards }
  const previous = running ?? row
  // The user's own migration must work as it will in production.
  const keyChanges = changedKeys(row, next)
  if (keyChanges.length === 0 && next.migrations?.some((version) => version >= row.schemaVersion)) return null

  const fields = compareFields(next, previous, row)
  const isLowered = next.schemaVersion < Math.max(row.schemaVersion, previous.schemaVersion)
  const problems = [...fieldProblems(fields), ...liveProblems(next, previous), ...keyChanges]
  const isChanged = isLowered || problems.length + fields.added.length + newMembers(next, row).length > 0
  if (!isChanged) return null

  const hasData = await hasEntities(deployment, { app, type: next.type, shards: row.shards })
  const isUnreadable = isLowered && (await hasNewerEntity(deployment, next))
  if (isUnreadable) problems.push(`version ${next.schemaVersion} cannot read what a higher version has stored`)
  const canKeep = !isUnreadable && liveProblems(next, previous).length + keyChanges.length === 0
  return { next, row, rowVersion: entry.version, fields, hasData, problems: hasData ? problems : [], canKeep }
}

/** The registration remembers the fields that earlier releases have removed, whose values are still stored. */
function compareFields(next: ManifestType, previous: EntityTypeRow, row: EntityTypeRow): FieldChanges {
  const after = next.fields ?? []
  const before = previous.fields ?? row.fields ?? after.filter(({ path }) => row.members.includes(`field ${path[0]}`))
  const { retyped } = diffFields(mergeFields(row.fields ?? [], before), after)
  return { ...diffFields(before, after), retyped }
}

function fieldProblems({ added, removed, retyped }: FieldChanges): string[] {
  const renamed = added.flatMap((field) => {
    const old = removed.find((each) => haveSameParent(each, field))
    return old === undefined ? [] : [`the new field ${fieldName(field)} may replace ${fieldName(old)}`]
  })
  const changed = retyped.map(
    (field) => `the field ${fieldName(field)} has changed from ${field.oldKind} to ${field.kind}`,
  )
  return [...renamed, ...changed]
}

/** A higher version can migrate the live state, which its first tick checks. */
function liveProblems(next: ManifestType, previous: EntityTypeRow): string[] {
  if (next.schemaVersion > previous.schemaVersion) return []
  const renamed = newMembers(next, previous).filter((member) => member.startsWith('live field '))
  return renamed.map((member) => `the new ${member} may replace one that was removed`)
}

async function hasNewerEntity({ db, app }: DeployContext, { type, shards, schemaVersion }: ManifestType) {
  for await (const id of entityIds(db, { app, type, shards }, 'all')) {
    const { tail } = await readTail(db, { shard: { app, type, number: shardNumber(id, shards) }, id })
    if (entityExists(tail) && tail!.snapshot.schemaVersion > schemaVersion) return true
  }
  return false
}

/** The row keeps the earlier members too, so that the earlier release can still start if the new one crashes. */
async function updateRegistration({ db, app }: DeployContext, change: TypeChange): Promise<void> {
  const { next, row } = change
  const schemaVersion = Math.min(row.schemaVersion, next.schemaVersion)
  const value: EntityTypeRow = {
    ...row,
    schemaVersion,
    migrations: row.migrations?.filter((version) => version < schemaVersion) ?? [],
    liveMigrations: row.liveMigrations?.filter((version) => version < schemaVersion) ?? [],
    members: [...new Set([...row.members, ...next.members])],
    fields: mergeFields(row.fields ?? [], next.fields ?? []),
    backfills: [...(row.backfills ?? []), ...backfillsOf(change)],
    // The release's keys win. If one has changed, the entities are deleted with their rows.
    ...(row.collections && { collections: mergeCollections(next, row) }),
  }
  const put = keys.entityTypes(app, next.type)
  await db.batch([{ put, value, codec: 'msgpack', ifVersion: change.rowVersion }, registryChange(app)])
}

/** Values are replaced only if there are entities, because only then has the user been asked. */
function backfillsOf({ fields: { added, retyped }, hasData }: TypeChange): Backfill[] {
  const replacing = (hasData ? retyped : []).map(({ path }) => ({ path, replaces: true }) as const)
  return [...added.map(({ path }) => ({ path })), ...replacing]
}

function reportBackfills({ next, fields, hasData }: TypeChange, log: StateChangeDeps['log']): void {
  const filled: readonly Field[] = [...fields.added, ...fields.retyped]
  if (!hasData || filled.length === 0) return
  const what = `the stored entities of ${next.type} get ${[...new Set(filled.map(fieldName))].join(', ')} from initialState`
  log(`${what}; in production, that needs a higher version and a migration`)
}
