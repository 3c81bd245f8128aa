/**
 * Says whether the code that the hosts run can replay the open runs of a workflow function (decision 0188). All of it
 * comes from the records of the workflow's shards, and from the app's list of hosts.
 */
import { hash, type ShardRecord } from '../../../model/entity/rows.js'
import type { RunCodeCounts } from '../../../model/workflow/api/run-types.js'
import { functionVersionOf } from '../../../model/workflow/api/task-label.js'
import { TAGS } from '../../../model/workflow/views/listing.js'
import type { RegisteredHost } from '../../routing/registry.js'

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
  // The hosts of one generation run the same code. Any process of the user's own may have new code.
  const codes = new Set(hosts.map(({ planned, name }) => String(planned?.generation ?? name)))
  // A deployed host without the workflow's shards runs an earlier release, for the runs of an earlier version.
  const current = hosts.find(({ entityTypes }) => entityTypes.some(({ type }) => type === workflow)) ?? newest
  return {
    fingerprint: hash([...codes].sort().join()),
    generation: generationOf(newest),
    version: Math.max(...versionsOn(current)),
    hosts,
  }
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
  const totals = { diverged: 0, unchecked: 0, onOldVersion: 0, onOldPatch: 0 }
  const byOldPatch = new Map<string, number>()
  for (const record of shardRecords.filter((each) => each !== undefined)) {
    const { counts = {}, replayCheck } = record
    const isOutdated = fleet !== null && fleet.fingerprint !== replayCheck?.fingerprint
    totals.unchecked += Math.min(openRunsIn(record), isOutdated ? Infinity : (replayCheck?.unchecked ?? 0))
    totals.diverged += counts[TAGS.diverged] ?? 0
    totals.onOldPatch += counts[TAGS.onOldPatch] ?? 0
    const currentVersion = fleet?.version ?? replayCheck?.version
    for (const [name, count] of Object.entries(counts)) {
      const version = functionVersionOf(workflow, name)
      if (version !== null && version !== (currentVersion ?? version)) totals.onOldVersion += count
      if (!name.startsWith(TAGS.patchPrefix)) continue
      const patch = name.slice(TAGS.patchPrefix.length)
      byOldPatch.set(patch, (byOldPatch.get(patch) ?? 0) + count)
    }
  }
  return { ...totals, byOldPatch: Object.fromEntries([...byOldPatch].sort()) }
}
