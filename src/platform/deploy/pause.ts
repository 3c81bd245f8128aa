/** Pauses and resumes an app, whether it is deployed or has self-managed hosts (decision 0144). */

import { mayRepeatWork, type Pause, readHome } from '../../app/runtime/routing/home.js'
import { readRegistry } from '../../app/runtime/routing/registry.js'
import { readClusterTime } from '../../app/runtime/routing/runner-versions.js'
import { type DueWork, readDueWork } from '../../app/runtime/storage/inspect/due-work.js'
import { readHosts } from '../../app/runtime/storage/inspect/lists.js'
import { clusterIdOf } from '../../client/cluster-id.js'
import { deployKeys, type HomeRow } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { inheritedSecrets } from './inherited-secrets.js'
import type { AppSpec } from './rows.js'
import { hasDeployment, tryBatch, updateSpec } from './spec.js'
import type { DeployContext } from './types.js'
import { waitForRollout } from './wait-for-rollout.js'
import { poll } from './waiting.js'

/** What resuming an app would set off. */
export interface ResumePreview {
  readonly pause: Pause
  readonly due: readonly DueWork[]
  /** The secrets of the original that a copy would get. */
  readonly inheritedSecrets: readonly string[]
}

/**
 * Pauses an app, and resolves once no live host starts work. Returns the number of tasks that are still finishing.
 *
 * @throws HoldfastError `UNAVAILABLE` if a host does not confirm in time.
 */
export async function pauseApp(context: DeployContext): Promise<{ runningTasks: number }> {
  await recordPause(context)
  const hosts = await waitForHosts(context, { isPaused: true })
  const tasks = hosts.flatMap((host) => Object.values(host.tasks))
  return { runningTasks: tasks.reduce((sum, { running }) => sum + running, 0) }
}

/** An app that is already paused keeps its reason, on which the resume depends. */
async function recordPause(context: DeployContext): Promise<void> {
  const { db, app } = context
  const cluster = await clusterIdOf(db)
  for (;;) {
    const { home, version, pause } = await readHome(db, app)
    if (pause !== null) return
    const isWritten = await tryWriteHome(context, { ...home, cluster, pausedBy: 'operator' }, version)
    if (isWritten) return
  }
}

/** Returns null if the app is not paused. It needs no host. */
export async function previewResume(context: DeployContext): Promise<ResumePreview | null> {
  const { db, app } = context
  const { home, pause } = await readHome(db, app)
  if (pause === null) return null
  const spec = await db.get<AppSpec>(deployKeys.spec(app))
  return {
    pause,
    due: await readDueWork(db, app, await readClusterTime(context)),
    inheritedSecrets: inheritedSecrets(spec?.env ?? {}, { home, cluster: await clusterIdOf(db) }),
  }
}

/**
 * Makes this cluster the home of an app, and resolves once its hosts take work. Returns warnings.
 *
 * @throws HoldfastError `CONDITION_FAILED` if the app is paused or resumed meanwhile. A retry would undo a pause unseen.
 */
export async function resumeApp(context: DeployContext): Promise<string[]> {
  const { db, app } = context
  const cluster = await clusterIdOf(db)
  const { home: stored, version, pause } = await readHome(db, app)
  // A copy may lack its home, from which runners learn the format.
  const home: HomeRow = stored ?? { cluster: '', format: (await readRegistry(db, app)).format.number }
  const { pausedBy: _, ...rest } = home
  const resumed: HomeRow = {
    ...rest,
    cluster,
    ...(mayRepeatWork(pause) && { restoredAtMs: await readClusterTime(context) }),
  }
  const isDeployedCopy = home.cluster !== cluster && (await hasDeployment(context))
  if (isDeployedCopy) return resumeDeployedCopy(context, resumed, version)
  const isWritten = await tryWriteHome(context, resumed, version)
  if (!isWritten) throw overtakenError(app)
  await waitForHosts(context, { isPaused: false })
  return []
}

/** The present hosts lack the inherited secrets, so they stay paused, and a new generation replaces them. */
async function resumeDeployedCopy(context: DeployContext, home: HomeRow, ifVersion: number): Promise<string[]> {
  const { db, app } = context
  const spec = await updateSpec(
    context,
    async ({ generation }) => {
      const { version } = await readHome(db, app)
      if (version !== ifVersion) throw overtakenError(app)
      return { generation: generation + 1 }
    },
    ({ generation }) => [
      { put: deployKeys.home(app), value: { ...home, firstGeneration: generation } satisfies HomeRow, ifVersion },
    ],
  )
  // The app is resumed even if its release does not start.
  return waitForRollout(context, spec).catch((error: HoldfastError) => [error.message])
}

async function tryWriteHome({ db, app }: DeployContext, home: HomeRow, ifVersion: number): Promise<boolean> {
  return (await tryBatch(db, [{ put: deployKeys.home(app), value: home, ifVersion }])) !== null
}

function overtakenError(app: string): HoldfastError {
  const problem = `somebody else has just paused or resumed ${app}, so this resume has changed nothing`
  return new HoldfastError('CONDITION_FAILED', `${problem}; see \`holdfast app status ${app}\` before you repeat it`)
}

async function waitForHosts(context: DeployContext, { isPaused }: { isPaused: boolean }) {
  const { db, app } = context
  let lagging: string[] = []
  const confirmed = await poll(context, async () => {
    const hosts = (await readHosts(db, [app], await readClusterTime(context))).filter(({ up }) => up)
    lagging = hosts.filter((host) => Boolean(host.isPaused) !== isPaused).map(({ host }) => host)
    return lagging.length === 0 ? hosts : undefined
  })
  if (confirmed !== undefined) return confirmed
  const problem = `${app} is ${isPaused ? 'paused' : 'resumed'}, but the hosts ${lagging.join(', ')} have not confirmed it`
  throw new HoldfastError('UNAVAILABLE', `${problem}; check their logs, or stop them`)
}
