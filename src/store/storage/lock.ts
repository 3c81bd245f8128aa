import { closeSync, fstatSync, openSync, readdirSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { codeForUnusablePath, HoldfastError } from '../../common/base/errors.js'

const NAME = 'LOCK'
/**
 * The directory of the empty database that provides the lock. The name `lock` would collide with `LOCK` on file systems
 * that ignore case (macOS).
 */
const DATABASE = 'lock.db'
/** Lists the open files of this process, in all threads. */
const OPEN_FILES = '/dev/fd'

/**
 * Locks a directory for this process. The lock is a kernel lock on a file: it ends with the process, however that ends,
 * and also works between containers. Node has no API for such locks, but LevelDB takes one on each database, so this
 * opens an empty database in `lock.db/`. The file `LOCK` only shows who holds the lock, by process id and start time.
 * Returns the function that releases the lock.
 *
 * Throws FAILED_PRECONDITION if a running process holds the lock, and PERMISSION_DENIED if the operating system
 * denies access.
 *
 * Only another process may copy a directory that is in use, because closing any descriptor of the file ends the lock.
 * The lock may not hold between machines on a network file system.
 */
export async function takeLock(directory: string): Promise<() => Promise<void>> {
  const name = join(directory, NAME)
  const path = join(directory, DATABASE)
  const releaseGuard = await takeProcessGuard(path).catch((error: Error) => {
    throw cannotLockError(directory, error)
  })
  if (releaseGuard === null) throw inUseError(directory, `process ${process.pid}`)
  let database: ClassicLevel | null = null
  const release = async () => {
    await database?.close()
    releaseGuard()
  }
  try {
    database = await openDatabase(path)
    await writeFile(name, `${process.pid} ${await startTime(process.pid)}\n`, { mode: 0o600 })
    return () => rm(name, { force: true }).finally(release)
  } catch (error) {
    await release()
    throw isLocked(error as Error)
      ? inUseError(directory, await describeHolder(name))
      : cannotLockError(directory, error as Error)
  }
}

/**
 * Guards against locking twice within this process. A POSIX lock excludes only other processes, and is lost as soon as
 * the process closes any descriptor of the file. A second LevelDB instance would open and close the file before
 * failing, which would drop the lock. An in-memory flag is not enough, because this module and LevelDB may be loaded
 * several times, for example in worker threads. Instead each caller opens `lock.db/` and then searches the process's
 * open files for another descriptor of it. Of two callers, at least the later one finds the other.
 *
 * Resolves to a function that releases the guard, or to null if another caller holds it.
 */
async function takeProcessGuard(path: string): Promise<(() => void) | null> {
  await mkdir(path, { recursive: true, mode: 0o700 })
  // The rest is synchronous, so the first of several attempts in one thread wins.
  const fd = openSync(path, 'r')
  try {
    if (!isOpenTwice(fd)) return () => closeSync(fd)
  } catch (error) {
    closeSync(fd)
    throw error
  }
  closeSync(fd)
  return null
}

function isOpenTwice(file: number): boolean {
  const { dev, ino } = fstatSync(file, { bigint: true })
  return readdirSync(OPEN_FILES).some((name) => {
    const other = Number(name) === file ? null : statOpen(Number(name))
    return other !== null && other.dev === dev && other.ino === ino
  })
}

/** Returns null if the descriptor has been closed in the meantime. */
function statOpen(file: number): { readonly dev: bigint; readonly ino: bigint } | null {
  try {
    return fstatSync(file, { bigint: true })
  } catch {
    return null
  }
}

/** The content of this database is irrelevant, so a corrupt one is recreated. Throws LevelDB's error. */
async function openDatabase(path: string): Promise<ClassicLevel> {
  try {
    return await openLevel(path)
  } catch (error) {
    if (isLocked(error as Error)) throw error
    await clear(path)
    return await openLevel(path)
  }
}

async function openLevel(path: string): Promise<ClassicLevel> {
  const level = new ClassicLevel(path)
  await level.open().catch((error: Error) => {
    throw error.cause ?? error
  })
  return level
}

/** Checks the message too, because LevelDB uses the same code when the file system does not support locks. */
function isLocked({ code, message }: NodeJS.ErrnoException): boolean {
  return code === 'LEVEL_LOCKED' && /temporarily unavailable|Permission denied|already held/.test(message)
}

/**
 * Deletes every file of the database except `LOCK`. Another process may have locked that inode in the meantime, and if
 * it were deleted, a third process could lock a new file of the same name. That rules out LevelDB's DestroyDB.
 */
async function clear(path: string): Promise<void> {
  for (const name of await readdir(path)) {
    if (name !== 'LOCK') await rm(join(path, name), { recursive: true, force: true })
  }
}

/** Describes the lock's holder for an error message. `LOCK` may briefly name the previous holder. */
async function describeHolder(name: string): Promise<string> {
  const [, pid, start] = /^(\d{1,10}) (\S+)\n$/.exec((await readOrNull(name)) ?? '') ?? []
  if (pid === undefined) return 'another process'
  if (Number(pid) !== process.pid && (await startTime(Number(pid))) === start) return `process ${pid}`
  return `a process in another container or on another machine (process ${pid} there)`
}

/**
 * Distinguishes a process from an earlier one with the same id: the machine's boot id and the start time of the process
 * (field 22 of /proc/pid/stat). '-' if the system does not provide them (macOS); then only the process id counts.
 */
async function startTime(pid: number): Promise<string> {
  const stat = await readOrNull(`/proc/${pid}/stat`)
  const boot = await readBootId()
  if (stat === null || boot === null) return '-'
  // The second field is the program's name in brackets, which may contain anything.
  const ticks = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19]
  return `${boot}:${ticks}`
}

/** The random id that Linux chooses at each boot, and that all its containers share. Null on other systems. */
export async function readBootId(): Promise<string | null> {
  return (await readOrNull('/proc/sys/kernel/random/boot_id'))?.trim() || null
}

async function readOrNull(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8')
  } catch {
    return null
  }
}

function inUseError(directory: string, holder: string): HoldfastError {
  const problem = `the data directory ${directory} is in use by ${holder}`
  return new HoldfastError('FAILED_PRECONDITION', `${problem}: stop that process, or use another directory`)
}

function cannotLockError(directory: string, cause: Error): HoldfastError {
  const problem = `the data directory ${directory} cannot be written or locked: ${cause.message}`
  const advice = 'Use a directory that belongs to this user, on a file system that supports locks'
  return new HoldfastError(codeForUnusablePath(cause), `${problem}. ${advice}`, { cause })
}
