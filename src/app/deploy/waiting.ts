/** The steps of a deploy that wait for runners. */
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import { type AppSpec, EMPTY_PLAN, type Plan, type RunnerRow, runsApp } from './rows.js'
import { noRunnerMessage, readAppStatus, readRunners } from './status.js'
import type { DeployContext } from './types.js'

const POLL_MS = 100
const TIMEOUT_MS = 60_000
/** A rollout is reported as failed after this many crashes in a row. The runners keep trying. */
const CRASHES_MAX = 3

/** Repeats `read` until it returns a value. Returns undefined after the context's timeout. */
export async function poll<T>(
  { clock, timeoutMs = TIMEOUT_MS }: DeployContext,
  read: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const untilMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const value = await read()
    if (value !== undefined || clock.monotonicMs() >= untilMs) return value
    await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve))
  }
}

/** Lists the live runners of the app. */
export async function readAppRunners(context: DeployContext): Promise<RunnerRow[]> {
  const runners = await readRunners(context.db, await readClusterTime(context))
  return runners.filter((runner) => runsApp(runner, context.app))
}

/** Throws `UNAVAILABLE` unless a live runner runs the app. */
export async function expectRunner(context: DeployContext): Promise<void> {
  if ((await readAppRunners(context)).length === 0) throw new HoldfastError('UNAVAILABLE', noRunnerMessage(context.app))
}

/**
 * Waits until a host of the spec's generation is ready, and no earlier host takes new work. Returns warnings if the app
 * cannot run at the moment, in which case the change takes effect when it can.
 *
 * @throws HoldfastError `UNAVAILABLE` if the new hosts crash or do not start in time. The change stays in effect.
 */
export async function waitForRollout(context: DeployContext, { generation, release }: AppSpec): Promise<string[]> {
  const { db, app } = context
  const readStatus = async () => readAppStatus(db, app, await readClusterTime(context))
  const { state, reason, hosts } = await readStatus()
  const canRun = !['stopped', 'restored', 'no release', 'no runner'].includes(state)
  const warnings = canRun ? [] : [`${app} is not running: ${reason}`]
  if (!canRun && hosts.length === 0) return warnings
  const outcome = await poll(context, async () => {
    const plan = (await db.get<Plan>(deployKeys.plan(app))) ?? EMPTY_PLAN
    if (plan.generation < generation) return undefined
    const hasOldHost = plan.hosts.some((host) => host.generation < generation && host.phase !== 'draining')
    if (!hasOldHost && (plan.served >= generation || !canRun)) return 'done'
    return plan.crashes.some((crash) => crash.release === release && crash.count >= CRASHES_MAX) ? 'failed' : undefined
  })
  if (outcome === 'done') return warnings
  const what = `the change to ${app} is stored, but its hosts have not been replaced, and any earlier ones keep serving`
  const message = `${what}: ${(await readStatus()).reason}. Follow it with \`holdfast app status ${app}\``
  throw new HoldfastError('UNAVAILABLE', message)
}

/** Takes the time from an empty write, because the deployer's own clock may be wrong. No release has the number 0. */
async function readClusterTime({ db, app }: DeployContext): Promise<number> {
  const { version } = await db.batch([{ check: deployKeys.release(app, 0), ifAbsent: true }])
  return versionMs(version as Version)
}
