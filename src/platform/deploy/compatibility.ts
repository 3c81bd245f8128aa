import { partitionBounds } from '../../app/model/consumer/consumer.js'
import { changedKeyProblem, collectionsOnlyIn } from '../../app/model/entity/collections/registration.js'
import type { EntityTypeRow } from '../../app/model/entity/rows.js'
import { LIMITER } from '../../app/model/limit/protocol.js'
import { SCHEDULER } from '../../app/model/schedule/scheduler.js'
import { changedQueueProblem } from '../../app/model/workflow/definitions/queue-option.js'
import { adviceOnNewMembers, missingMigration, newMembers, removedFields } from '../../app/runtime/host/register.js'
import { outdatedReleaseProblem } from './library-version.js'
import type { Manifest, ManifestType } from './manifest.js'
import type { AppSpec, RunnerRow } from './rows.js'
import type { DeployOptions } from './types.js'

/** What a release must be compatible with. */
export interface Baseline {
  /** The types that hosts have registered. They lag behind `active` until one of its hosts has started. */
  readonly registered: ReadonlyMap<string, EntityTypeRow>
  readonly active: Manifest | undefined
  readonly schemaVersions: AppSpec['schemaVersions']
  readonly runners: readonly RunnerRow[]
}

/** Lists the reasons why a release must not be activated. Each says what to do. */
export function incompatibilities(manifest: Manifest, baseline: Baseline, options: DeployOptions): string[] {
  const outdated = outdatedReleaseProblem(manifest.libraryVersion)
  if (outdated !== null) return [outdated]
  const { registered, active } = baseline
  const { drop = [] } = options
  const omitted = (active?.types.map(({ type }) => type) ?? [...registered.keys()])
    .filter((name) => name !== SCHEDULER.type && name !== LIMITER.type)
    .filter((name) => !manifest.types.some(({ type }) => type === name) && drop !== 'any' && !drop.includes(name))
  const changed = manifest.types.flatMap((next) => {
    const running = active?.types.find(({ type }) => type === next.type)
    const known = [registered.get(next.type), running].filter((row) => row !== undefined)
    const activatedVersion = new Map(baseline.schemaVersions).get(next.type) ?? 0
    const seenVersion = Math.max(activatedVersion, ...known.map((row) => row.schemaVersion))
    // The active version is below an activated one only after an automatic rollback, so that one has written nothing.
    const highest = running !== undefined && seenVersion === activatedVersion ? running.schemaVersion : seenVersion
    return (
      layoutProblem(next, known[0] ?? next) ??
      changedQueueProblem(next.type, known[0] ?? next, next) ??
      keyProblem(next, known, options) ??
      partitionProblem(next, manifest, registered) ??
      versionProblem(next, known, highest, options) ??
      removalProblem(next, running, options) ??
      []
    )
  })
  return [
    ...omissionProblems(omitted),
    ...omittedCollectionProblems(manifest, baseline, options),
    ...changed,
    ...memoryProblems(manifest, baseline),
  ]
}

function omittedCollectionProblems({ types }: Manifest, baseline: Baseline, { drop = [] }: DeployOptions): string[] {
  if (drop === 'any') return []
  const { active, registered } = baseline
  const names = types
    .flatMap((next) => {
      const earlier = active ? active.types.find(({ type }) => type === next.type) : registered.get(next.type)
      return collectionsOnlyIn(earlier ?? {}, next).map(({ name }) => `${next.type}/${name}`)
    })
    .filter((name) => !drop.includes(name))
  if (names.length === 0) return []
  return [
    `it lacks the collection ${names.join(', ')}, whose rows its handlers could neither read nor delete; to confirm, pass --drop ${names.join()}`,
  ]
}

function memoryProblems({ settings: { memoryMb } }: Manifest, { runners }: Baseline): string[] {
  const largestMb = Math.max(...runners.map((runner) => runner.memoryMb))
  if (runners.length === 0 || memoryMb <= largestMb) return []
  const advice = "lower memoryMb in defineApp, or raise a runner's --memory"
  return [`each of its hosts needs ${memoryMb} MiB, but the largest runner has ${largestMb}; ${advice}`]
}

/** Returns the highest activated versions after a compatible release has been activated. */
export function schemaVersionsAfter({ schemaVersions }: AppSpec, { types }: Manifest): AppSpec['schemaVersions'] {
  const highest = new Map(schemaVersions)
  for (const { type, category, schemaVersion } of types)
    if (category === 'entity') highest.set(type, Math.max(schemaVersion, highest.get(type) ?? 0))
  return [...highest]
}

function omissionProblems(names: readonly string[]): string[] {
  if (names.length === 0) return []
  return [
    `it does not export ${names.join(', ')}, whose calls and pending work would stop; to confirm, pass --drop ${names.join()}`,
  ]
}

function layoutProblem(next: ManifestType, stored: EntityTypeRow): string | null {
  const describe = ({ category, source }: EntityTypeRow) => (source ? `${category} of ${source}` : category)
  if (describe(stored) !== describe(next))
    return `${next.type} is stored as ${describe(stored)}, not as ${describe(next)}; give it another name`
  if (next.hasDefaultShards || stored.shards === next.shards) return null
  const option = next.category === 'consumer' ? 'partitions' : 'shards'
  return `${next.type} is stored in ${stored.shards} ${option}, not ${next.shards}; set ${option}: ${stored.shards}`
}

/** A consumer's definition cannot check its partitions if only the store knows the shards of its source. */
function partitionProblem(next: ManifestType, { types }: Manifest, registered: Baseline['registered']): string | null {
  if (next.source === undefined || next.hasDefaultShards) return null
  const source = registered.get(next.source) ?? types.find(({ type }) => type === next.source)
  if (source === undefined) return null
  const { min, max } = partitionBounds(source)
  if (next.shards >= min && next.shards <= max) return null
  return `${next.type} has ${next.shards} partitions, but the shards of ${next.source} allow ${min} to ${max}; change partitions`
}

function keyProblem(next: ManifestType, known: readonly EntityTypeRow[], options: DeployOptions): string | null {
  if (options.adaptEntities !== undefined) return null
  return changedKeyProblem(next.type, { collections: known.flatMap(({ collections = [] }) => collections) }, next)
}

function removalProblem(next: ManifestType, running: ManifestType | undefined, options: DeployOptions): string | null {
  if (options.adaptEntities !== undefined || running === undefined) return null
  return removedFields(next.type, next, running)
}

function versionProblem(
  next: ManifestType,
  known: readonly EntityTypeRow[],
  highest: number,
  { raiseVersion, adaptEntities }: DeployOptions,
): string | null {
  const { type, category, schemaVersion } = next
  // The stored format of workflows and consumers depends on the runner's library, not on the release.
  if (category !== 'entity' || highest === 0 || adaptEntities !== undefined) return null
  if (schemaVersion < highest)
    return `it has version ${schemaVersion} of ${type}, which cannot read what version ${highest} has written; deploy code with version ${highest} or higher`
  const previous = known.find((row) => row.schemaVersion === highest)
  const unmigrated = previous && missingMigration(type, next, previous)
  if (unmigrated) return unmigrated
  if (schemaVersion > highest && !raiseVersion)
    return `it raises ${type} from version ${highest} to ${schemaVersion}, which cannot be rolled back; pass --raise-version to confirm`
  const sameVersion = known.find((row) => row.schemaVersion === schemaVersion)
  const added = sameVersion === undefined ? [] : newMembers(next, sameVersion)
  if (added.length === 0) return null
  return `${type} has a new ${added.join(', ')}, but is still version ${schemaVersion}; ${adviceOnNewMembers(added, schemaVersion)}`
}
