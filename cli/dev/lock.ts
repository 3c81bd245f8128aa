import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { DevDirectory } from './directory.js'

/** Ensures that only one `dev` runs per directory. Returns a function that releases the lock. */
export function lockFolder(directory: DevDirectory): () => void {
  mkdirSync(directory.folder, { recursive: true, mode: 0o700 })
  const candidate = `${directory.lockFile}.${process.pid}`
  writeFileSync(candidate, JSON.stringify({ pid: process.pid, started: processStartTime(process.pid) }))
  try {
    for (let attempt = 0; ; attempt += 1) {
      if (tryLink(candidate, directory.lockFile)) return () => rmSync(directory.lockFile, { force: true })
      const holder = readHolder(directory.lockFile)
      if (attempt > 0 || (holder !== null && isSameProcess(holder))) throw lockedError(holder, directory)
      rmSync(directory.lockFile, { force: true })
    }
  } finally {
    rmSync(candidate, { force: true })
  }
}

interface Holder {
  readonly pid: number
  readonly started: string | null
}

function lockedError(holder: Holder | null, directory: DevDirectory): HoldfastError {
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `process ${holder?.pid ?? '?'} already runs a dev cluster in ${directory.folder}: stop it with Ctrl-C, or use another directory with --data-dir and free ports with --port 0`,
  )
}

function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}

function readHolder(path: string): Holder | null {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as Holder
  } catch {
    return null
  }
}

/** Whether the lock holder is still alive. The start time guards against a reused process id. */
function isSameProcess({ pid, started }: Holder): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false
  }
  return started === null || processStartTime(pid) === null || started === processStartTime(pid)
}

/** Start time of a process, in kernel ticks; null if there is no /proc. */
function processStartTime(pid: number): string | null {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ')
    return fields[19] ?? null
  } catch {
    return null
  }
}
