/** The steps of a deploy that wait for runners. */
import { readClusterTime } from '../../app/runtime/routing/runner-versions.js'
import { formatDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { noRunnerMessage, type RunnerInfo, readRunners } from './status.js'
import type { DeployContext } from './types.js'

const POLL_MS = 100
export const WAIT_TIMEOUT_MS = 60_000
/** A runner that is started together with its cluster, as by `holdfast dev`, registers within this time. */
const QUIET_WAIT_MS = 1_000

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

/**
 * Lists the live runners of the app, and waits for the first, which may still be starting.
 *
 * @throws HoldfastError `UNAVAILABLE` if there is none after the context's timeout.
 */
export async function waitForRunners(context: DeployContext): Promise<RunnerInfo[]> {
  const { app, timeoutMs = WAIT_TIMEOUT_MS } = context
  const read = async () => {
    const runners = await readAppRunners(context)
    return runners.length > 0 ? runners : undefined
  }
  const prompt = await poll({ ...context, timeoutMs: QUIET_WAIT_MS }, read)
  if (prompt !== undefined) return prompt
  context.onProgress?.(`waiting up to ${formatDuration(timeoutMs)} for a runner: ${noRunnerMessage(app)}`)
  const runners = await poll(context, read)
  if (runners === undefined) throw new HoldfastError('UNAVAILABLE', noRunnerMessage(app))
  return runners
}
