/**
 * Keeps `holdfast dev` from deploying what is active already, as at a restart, or when a bundler rewrites its output.
 * A deploy replaces the hosts, so their steps would run again, and a model's answer would be paid for again.
 */

import { readClusterTime } from '../../src/app/runtime/routing/runner-versions.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import type { BuildResult } from '../../src/platform/deploy/bundle.js'
import { readManifests } from '../../src/platform/deploy/release-history.js'
import type { AppSpec, ReleaseRow } from '../../src/platform/deploy/rows.js'
import { readAppStatus } from '../../src/platform/deploy/status.js'
import type { Activated, AppStatus, DeployContext } from '../../src/platform/deploy/types.js'
import { poll } from '../../src/platform/deploy/waiting.js'

const HOSTS_TIMEOUT_MS = 20_000
/** An app passes through these states while the runner starts. */
const STARTING: readonly AppStatus['state'][] = ['no runner', 'unreachable', 'starting']

/** Returns the active release if it was built from the same files, and works. It waits for its hosts to start. */
export async function findUnchangedRelease(
  deployment: DeployContext,
  bundle: BuildResult,
): Promise<Activated | undefined> {
  const { db, app } = deployment
  const release = (await db.get<AppSpec>(deployKeys.spec(app)))?.release ?? null
  if (release === null) return undefined
  const row = await db.get<ReleaseRow>(deployKeys.release(app, release))
  if (row?.sha256 !== bundle.sha256 || row.libraryVersion !== bundle.libraryVersion) return undefined

  const status = await poll({ ...deployment, timeoutMs: HOSTS_TIMEOUT_MS }, async () => {
    const current = await readAppStatus(db, app, await readClusterTime(deployment))
    return STARTING.includes(current.state) ? undefined : current
  })
  if (status?.release !== release || (status.state !== 'awake' && status.state !== 'asleep')) return undefined
  const manifest = (await readManifests(deployment, [release])).get(release)
  if (manifest === undefined) return undefined
  return { release, generation: status.generation, manifest, warnings: [...bundle.warnings, ...manifest.warnings] }
}
