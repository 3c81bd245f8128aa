import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { HoldfastError } from '../../../../common/base/errors.js'
import { writeRecord } from './output.js'

const TIMEOUT_MS = 10_000

/** Runs an app's `onStop` hook. The host has finished its work by then, so a failure is only logged and recorded. */
export async function runOnStop(onStop: () => unknown, record: (error: unknown) => Promise<void>): Promise<void> {
  const errors: unknown[] = []
  const onFailure = (error: unknown) => {
    writeRecord('error', `onStop failed: ${inspect(error)}`)
    errors.push(error)
  }
  process.on('unhandledRejection', onFailure)
  const finished = Promise.try(onStop).then(() => {}, onFailure)
  const hasTimedOut = await Promise.race([finished, sleep(TIMEOUT_MS, true)])
  if (hasTimedOut) {
    const message = `onStop did not finish within ${TIMEOUT_MS / 1_000} s, so the host exits`
    writeRecord('error', message)
    errors.push(new HoldfastError('DEADLINE_EXCEEDED', message))
  }
  if (errors.length > 0) await record(errors[0])
}
