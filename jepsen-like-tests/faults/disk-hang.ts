import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'

const run = promisify(execFile)

/** A watchdog unfreezes the disk after this time, in case the test dies. Otherwise its writers would block forever. */
const WATCHDOG_SECONDS = 15

/** Why file systems can't be frozen on this machine; null if they can. */
export async function whyNoFsfreeze(): Promise<string | null> {
  try {
    await run('fsfreeze', ['--version'])
    return null
  } catch (error) {
    return `fsfreeze is missing: ${(error as Error).message}`
  }
}

/** Makes writes and syncs wait until the returned function is called, for 15 s at most. A waiting process can't be killed. */
export async function hangDisk(mountPoint: string): Promise<() => Promise<void>> {
  const watchdog = spawn('sh', ['-c', `sleep ${WATCHDOG_SECONDS}; fsfreeze --unfreeze "$0"`, mountPoint], {
    detached: true,
    stdio: 'ignore',
  })
  await once(watchdog, 'spawn')
  watchdog.unref()
  try {
    await run('fsfreeze', ['--freeze', mountPoint])
  } catch (error) {
    killWatchdog(watchdog)
    throw error
  }
  return async () => {
    try {
      await run('fsfreeze', ['--unfreeze', mountPoint])
    } catch (error) {
      // The disk is no longer frozen: the watchdog fired, or a power cut remounted it.
      if (!/Invalid argument/.test((error as Error).message)) throw error
    }
    killWatchdog(watchdog)
  }
}

/** Kills the watchdog's process group, which includes its `sleep`. */
function killWatchdog({ pid, exitCode }: ChildProcess): void {
  if (pid === undefined || exitCode !== null) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
