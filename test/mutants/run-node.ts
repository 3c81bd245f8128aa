import { spawn } from 'node:child_process'

export interface ProcessResult {
  /** The exit code, or null if the program timed out and was killed. */
  readonly code: number | null
  /** The tail of its combined stdout and stderr. */
  readonly output: string
}

const OUTPUT_LENGTH_MAX = 200_000

/**
 * Runs a Node program in its own process group and waits for it to exit. The group is killed after `timeoutMs`,
 * because a mutant may cause an infinite loop.
 */
export function runNode(
  args: readonly string[],
  options: { readonly cwd: string; readonly timeoutMs: number; readonly env?: Readonly<Record<string, string>> },
): Promise<ProcessResult> {
  const { cwd, timeoutMs, env = {} } = options
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, {
      cwd,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...env },
    })
    let output = ''
    const appendOutput = (text: string): void => {
      output = (output + text).slice(-OUTPUT_LENGTH_MAX)
    }
    child.stdout.setEncoding('utf8').on('data', appendOutput)
    child.stderr.setEncoding('utf8').on('data', appendOutput)
    let hasTimedOut = false
    const killGroup = (): void => {
      try {
        process.kill(-child.pid!, 'SIGKILL')
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    const timer = setTimeout(() => {
      hasTimedOut = true
      killGroup()
    }, timeoutMs)
    const onInterrupt = (): void => {
      killGroup()
      process.exit(130)
    }
    process.once('SIGINT', onInterrupt).once('SIGTERM', onInterrupt)
    child.once('error', reject)
    child.once('close', (code) => {
      clearTimeout(timer)
      process.off('SIGINT', onInterrupt).off('SIGTERM', onInterrupt)
      // Child processes may still be running.
      killGroup()
      resolve({ code: hasTimedOut ? null : (code ?? 1), output })
    })
  })
}
