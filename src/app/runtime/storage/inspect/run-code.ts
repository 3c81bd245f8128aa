/**
 * Says whether the code that the hosts run can replay the open runs of a workflow function (decision 0188). All of it
 * comes from the records of the workflow's shards, and from the app's list of hosts.
 */
import { hash, type ReplayCheckProgress, type ShardRecord } from '../../../model/entity/rows.js'
import type { PatchStatus, RunCodeCounts } from '../../../model/workflow/api/run-types.js'
import { functionVersionOf } from '../../../model/workflow/api/task-label.js'
import { TAGS } from '../../../model/workflow/views/listing.js'
import type { RegisteredHost } from '../../routing/registry.js'

/** Each patch has a counter in a shard's record, which every batch rewrites. Further ones share the counter of this name. */
export const OTHER_PATCHES = '(others)'

/** The live hosts that have some version of one workflow function. */
export interface Fleet {
  /** Changes whenever the hosts may run other code than before. */
  readonly fingerprint: number
  /** The highest generation among them, which counts deploys and rollbacks. 0 if none of them is deployed. */
  readonly generation: number
  /** The version of the function that new runs get. */
  readonly version: number
  /** Newest first. */
  readonly hosts: readonly (RegisteredHost & { readonly name: string })[]
}

/** Returns null if no live host has the function, which is always so for a graph. */
export function fleetOf(workflow: string, registered: Iterable<readonly [string, RegisteredHost]>): Fleet | null {
  const versionsOn = ({ taskIds }: RegisteredHost) => taskIds.flatMap((id) => functionVersionOf(workflow, id) ?? [])
  const generationOf = ({ planned }: RegisteredHost) => planned?.generation ?? 0
  const hosts = [...registered]
    .filter(([, host]) => host.silentSinceMs === null && versionsOn(host).length > 0)
    .map(([name, host]) => ({ ...host, name }))
    .sort((a, b) => generationOf(b) - generationOf(a) || b.version - a.version)
  const [newest] = hosts
  if (newest === undefined) return null
  const codes = new Set(hosts.map((host) => codeOf(host.name, host)))
  // A deployed host without the workflow's shards runs an earlier release, for the runs of an earlier version.
  const current = hosts.find(({ entityTypes }) => entityTypes.some(({ type }) => type === workflow)) ?? newest
  return {
    fingerprint: hash([...codes].sort().join()),
    generation: generationOf(newest),
    version: Math.max(...versionsOn(current)),
    hosts,
  }
}

/**
 * Identifies a host's code. The hosts of one generation run the same, if their runners have the same version of the SDK.
 * Any process of the user's own may have new code.
 */
export function codeOf(name: string, host: RegisteredHost | undefined): string {
  return host?.planned === undefined ? name : `${host.planned.generation} ${host.libraryVersion}`
}

/**
 * Whether a pass has replayed with the code of the fleet's newest hosts, whichever others have left since. The patches that
 * it has found then still hold. The next pass may not find them again, because the shard's runs may have ended.
 */
export function isOfSameDeploy(pass: ReplayCheckProgress | undefined, { generation }: Fleet): boolean {
  return generation > 0 && pass?.generation === generation
}

export function openRunsIn({ counts = {} }: Pick<ShardRecord, 'counts'>): number {
  return (counts.running ?? 0) + (counts.stuck ?? 0)
}

/** Adds up the counters of a workflow's shards. */
export function codeCountsOf(
  workflow: string,
  shardRecords: readonly (ShardRecord | undefined)[],
  fleet: Fleet | null,
): RunCodeCounts {
  const totals = { diverged: 0, unchecked: 0, notHosted: 0, onOldVersion: 0, onOldPatch: 0 }
  const byOldPatch = new Map<string, number>()
  const byDeprecatedPatch = new Map<string, number>()
  const calls = new Map<string, PatchStatus['call']>()
  const generation = Math.max(0, ...shardRecords.map((record) => record?.replayCheck?.generation ?? 0))
  for (const record of shardRecords.filter((each) => each !== undefined)) {
    const { counts = {}, replayCheck } = record
    const isOutdated = fleet !== null && fleet.fingerprint !== replayCheck?.fingerprint
    totals.unchecked += Math.min(openRunsIn(record), isOutdated ? Infinity : (replayCheck?.unchecked ?? 0))
    for (const task of isOutdated ? [] : (replayCheck?.notHosted ?? [])) totals.notHosted += counts[task] ?? 0
    totals.diverged += counts[TAGS.diverged] ?? 0
    totals.onOldPatch += counts[TAGS.onOldPatch] ?? 0
    // A shard without open runs may still have the result for earlier code.
    const hasOtherCode = isOutdated && !isOfSameDeploy(replayCheck, fleet)
    const patchCalls = hasOtherCode || replayCheck?.generation !== generation ? [] : (replayCheck.patches ?? [])
    for (const [name, call] of patchCalls) if (calls.get(name) !== 'patched') calls.set(name, call)
    const currentVersion = fleet?.version ?? replayCheck?.version
    for (const [name, count] of Object.entries(counts)) {
      const version = functionVersionOf(workflow, name)
      if (version !== null && version !== (currentVersion ?? version)) totals.onOldVersion += count
    }
    addCounts(byOldPatch, counts, TAGS.patchPrefix)
    addCounts(byDeprecatedPatch, counts, TAGS.deprecatedPrefix)
  }
  for (const name of byDeprecatedPatch.keys()) if (!calls.has(name)) calls.set(name, 'deprecatePatch')
  for (const name of byOldPatch.keys()) calls.set(name, 'patched')
  const patches = [...calls].sort().map(([name, call]) => {
    const counters = call === 'patched' ? byOldPatch : byDeprecatedPatch
    return { name, call, runs: counters.get(name) ?? counters.get(OTHER_PATCHES) ?? 0 }
  })
  return { ...totals, byOldPatch: Object.fromEntries([...byOldPatch].sort()), patches }
}

/** Tells the author what to do about a patch. Any run that has not been replayed to its end may still need it. */
export function nextStepFor({ call, runs }: PatchStatus, { unchecked, diverged, notHosted }: RunCodeCounts): string {
  if (runs > 0 && call === 'patched') return 'keep ctx.patched: these runs have taken the old path'
  if (runs > 0) return 'keep ctx.deprecatePatch: ctx.patched has returned true in these runs'
  if (unchecked > 0) return 'wait until all open runs have been checked'
  if (diverged > 0) return 'wait until no run is diverged, because such a run may need the patch'
  if (notHosted > 0) return 'wait for the runs that were not checked because no host had their version, or host it'
  const step = call === 'patched' ? 'replace ctx.patched with ctx.deprecatePatch' : 'delete ctx.deprecatePatch'
  return `${step}, once all hosts have this code`
}

/** Adds the counters whose names have the prefix to `sums`, by the rest of their names. */
function addCounts(sums: Map<string, number>, counts: Readonly<Record<string, number>>, prefix: string): void {
  for (const [tag, count] of Object.entries(counts)) {
    if (!tag.startsWith(prefix)) continue
    const name = tag.slice(prefix.length)
    sums.set(name, (sums.get(name) ?? 0) + count)
  }
}
