/** The steps of a deploy that wait for runners. */
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import { noRunnerMessage, type RunnerInfo, readRunners } from './status.js'
import type { DeployContext } from './types.js'

const POLL_MS = 100
export const WAIT_TIMEOUT_MS = 60_000
/** A runner that is started together with its cluster, as by `holdfast dev`, registers a little later than that serves. */
const RUNNER_START_MS = 10_000

/** Repeats `read` until it returns a value. Returns undefined after the context's timeout. */
export async function poll<T>(
  { clock, timeoutMs = WAIT_TIMEOUT_MS, pollMs = POLL_MS }: DeployContext,
  read: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const untilMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const value = await read()
    if (value !== undefined || clock.monotonicMs() >= untilMs) return value
    await new Promise<void>((resolve) => clock.setTimer(pollMs, resolve))
  }
}

/** Lists the live runners of the app. */
export async function readAppRunners(context: DeployContext): Promise<RunnerInfo[]> {
  return readRunners(context.db, context.app, await readClusterTime(context))
}

/** Waits briefly for a live runner of the app. Throws `UNAVAILABLE` if none appears. */
export async function expectRunner(context: DeployContext): Promise<void> {
  const runner = await poll({ ...context, timeoutMs: RUNNER_START_MS }, async () => (await readAppRunners(context))[0])
  if (runner === undefined) throw new HoldfastError('UNAVAILABLE', noRunnerMessage(context.app))
}

/** Takes the time from an empty write, because the deployer's own clock may be wrong. No release has the number 0. */
export async function readClusterTime({ db, app }: DeployContext): Promise<number> {
  const { version } = await db.batch([{ check: deployKeys.release(app, 0), ifAbsent: true }])
  return versionMs(version as Version)
}
