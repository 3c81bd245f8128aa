import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'

/** Starts a command line, and discards its output. */
export function spawnServer([program, ...args]: readonly string[], options: SpawnOptions = {}): ChildProcess {
  return spawn(program!, args, { ...options, stdio: 'ignore' })
}
