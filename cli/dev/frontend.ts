/** Runs the command of `holdfast dev --run`, which is usually a web framework's development server (decision 0085). */
import { once } from 'node:events'
import { spawnCommandGroup } from '../../src/app/process/process-group.js'
import { onAbort } from '../../src/common/base/abort.js'
import { HoldfastError } from '../../src/common/base/errors.js'

const STOP_TIMEOUT_MS = 3_000

/**
 * Runs `serve`, and the command from the first call of `startFrontend`. Whichever ends first stops the other.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the command fails before it is stopped.
 */
export async function withFrontend(
  { command, env, stop }: { command: string | undefined; env: NodeJS.ProcessEnv; stop: AbortSignal },
  serve: (until: AbortSignal, startFrontend: () => void) => Promise<unknown>,
): Promise<void> {
  const ended = new AbortController()
  const end = () => ended.abort()
  if (stop.aborted) return
  onAbort(stop, end)
  let running: Promise<void> | undefined
  try {
    await serve(ended.signal, () => {
      if (command === undefined || running !== undefined) return
      running = run(command, env, ended.signal)
      running.then(end, end)
    })
  } finally {
    end()
    await running
  }
}

/** Runs a shell command until it ends or `stop` aborts. None of its processes outlives it, or this process. */
async function run(command: string, env: NodeJS.ProcessEnv, stop: AbortSignal): Promise<void> {
  if (stop.aborted) return
  // The trap makes the shell wait for the command to clean up. The terminal's input stays with `holdfast dev`.
  const child = spawnCommandGroup(['/bin/sh', '-c', `trap exit TERM; exec </dev/null; ${command}`], env)
  const removeListener = onAbort(stop, () => {
    process.kill(-child.pid!, 'SIGTERM')
    setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS).unref()
  })
  const [code, signal] = await once(child, 'exit').finally(removeListener)
  if (code === 0 || stop.aborted) return
  throw new HoldfastError('FAILED_PRECONDITION', `\`${command}\` ended with ${signal ?? `the exit code ${code}`}`)
}
