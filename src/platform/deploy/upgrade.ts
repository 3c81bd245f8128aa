/** Keeps a deploy from overtaking an upgrade of Holdfast itself. */

import type { EntityTypeRow } from '../../app/model/entity/rows.js'
import { readShardRecords } from '../../app/runtime/storage/inspect/lists.js'
import { COPY_VERSION } from '../../common/base/brand.js'
import { HoldfastError } from '../../common/base/errors.js'
import { isNewerLibrary } from './library-version.js'
import type { Manifest } from './manifest.js'
import type { RunnerInfo } from './status.js'
import type { DeployContext } from './types.js'

/** Throws `FAILED_PRECONDITION` if a runner is older than this process, and so could not start the hosts of its release. */
export function expectUpgradedRunners(app: string, runners: readonly RunnerInfo[]): void {
  const older = runners.filter(
    (runner) => !runner.isDraining && isNewerLibrary(COPY_VERSION, runner.libraryVersion ?? '0.2'),
  )
  if (older.length === 0) return
  const names = older.map(({ name }) => name).join(', ')
  const problem = `nothing was deployed, because some runners of ${app} are older than Holdfast ${COPY_VERSION}: ${names}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade the runners, or deploy with their version`)
}

/**
 * Describes the types whose version a release raises while they still have logs of Holdfast 0.2.0. The higher version
 * could not load those (decision 0078), and a raised version cannot be rolled back.
 */
export async function unconvertedLogProblems(
  { db, app }: Pick<DeployContext, 'db' | 'app'>,
  { types }: Manifest,
  registered: ReadonlyMap<string, EntityTypeRow>,
): Promise<string[]> {
  const problems: string[] = []
  for (const { type, category, schemaVersion } of types) {
    const stored = registered.get(type)
    if (category !== 'entity' || stored === undefined || schemaVersion <= stored.schemaVersion) continue
    const records = await readShardRecords(db, { app, type, shards: stored.shards })
    const { length } = records.filter((record) => record?.lastCommitAt && !record.hasDeltas)
    if (length === 0) continue
    const problem = `it raises the version of ${type}, but ${length} of its shards still have events of Holdfast 0.2.0, which only version ${stored.schemaVersion} can load`
    const advice = `keep that version awake for a few minutes, for example with minHosts: 1, and deploy again. If that does not help, repair the entities of \`holdfast entity list ${type} --failing\` and \`--suspended\``
    problems.push(`${problem}; ${advice}`)
  }
  return problems
}
