import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { writeRecord } from './output.js'

const TIMEOUT_MS = 10_000

/** Runs an app's `onStop` hook. The host has finished its work by then, so whatever goes wrong is only logged. */
export async function runOnStop(onStop: () => unknown): Promise<void> {
  const logFailure = (error: unknown) => writeRecord('error', `onStop failed: ${inspect(error)}`)
  process.on('unhandledRejection', logFailure)
  const finished = Promise.resolve()
    .then(onStop)
    .then(() => {}, logFailure)
  const hasTimedOut = await Promise.race([finished, sleep(TIMEOUT_MS, true)])
  if (hasTimedOut) writeRecord('error', `onStop did not finish within ${TIMEOUT_MS / 1_000} s, so the host exits`)
}
