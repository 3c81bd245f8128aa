/**
 * Starts child processes that cannot outlive this process, even if it is killed with SIGKILL.
 *
 * Each function leaves a shell (the *guard*) reading from a pipe whose other end only this process holds. The kernel
 * closes that pipe however this process ends, and the guard then cleans up. A handler in the child itself would not run
 * while the child is in an endless loop, and would miss the child's own subprocesses.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

/**
 * Starts the guard in the background, and then replaces the shell with the command. The command therefore keeps the
 * shell's pid. The guard ignores signals, waits until the pipe (file descriptor 4) closes, and kills its process group
 * (`kill -9 0`). It closes its copy of the IPC channel (file descriptor 3).
 */
const GUARDED = `(trap '' TERM INT HUP; read _ <&4; kill -9 0) >/dev/null 2>&1 3>&- & exec "$@" 4<&-`
/** Forks twice, so that the guard is not a child of the command, which may wait until it has no children left. */
const GUARDED_COMMAND = `(trap '' TERM INT HUP QUIT USR1 USR2; (read _ <&4; kill -9 0) &) >/dev/null 2>&1; exec "$@" 4<&-`

/**
 * The options of a Node.js process whose memory is limited. V8 sizes its heap for the machine, and does not know that limit.
 * It would let garbage grow to four times the live data. Its young generation alone could take 128 MiB.
 */
export const LIMITED_HEAP_OPTIONS = ['--heap-growing-percent=100', '--max-semi-space-size=16']

/**
 * Starts Node.js in a new process group, with an IPC channel and only the given environment. The whole group is killed when
 * either the child or this process ends. `extraStdio` starts at file descriptor 5.
 */
export function spawnNodeGroup(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  extraStdio: readonly 'pipe'[] = [],
): ChildProcess {
  const child = spawn('/bin/sh', ['-c', GUARDED, 'holdfast-guard', process.execPath, ...args], {
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe', ...extraStdio],
  })
  return child.once('exit', () => child.stdio[4]?.destroy())
}

/** Like `spawnNodeGroup`, for any command line. The command shares the standard streams of this process. */
export function spawnCommandGroup(command: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  const child = spawn('/bin/sh', ['-c', GUARDED_COMMAND, 'holdfast', ...command], {
    env,
    detached: true,
    stdio: ['inherit', 'inherit', 'inherit', 'ignore', 'pipe'],
  })
  return child.once('exit', () => child.stdio[4]?.destroy())
}

/** Deletes a folder when this process ends, or earlier if the returned function is called. */
export function removeOnExit(folder: string): () => Promise<void> {
  const script = `trap '' TERM INT HUP; read _; rm -rf -- "$1"`
  const shell = spawn('/bin/sh', ['-c', script, 'holdfast-cleanup', folder], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  const exited = once(shell, 'exit')
  return async () => {
    shell.stdin.destroy()
    await exited
  }
}
