import { chmod, mkdir, readdir, readFile, rename, rm, stat, statfs } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { HoldfastError } from '../../common/base/errors.js'
import type { Metrics } from '../../common/base/ports.js'
import type { Files } from './files.js'
import { openNodeFiles } from './files-node.js'
import { CorruptIdentityError, readIdentity } from './identity.js'
import { takeLock } from './lock.js'

/** Version of the layout of the whole directory (docs/internals/decisions/0001-disk-layout.md). */
export const DIRECTORY_FORMAT = 1

const FORMAT_FILE = 'FORMAT'
/** Exists from before a restore writes anything until all of it is durable. */
const RESTORING_FILE = 'RESTORING'
/** Files that may be in a directory before its first use as a data directory. */
const HARMLESS = /^(LOCK.*|lock\.db|FORMAT\.tmp|node\.log|lost\+found|\..*)$/
/** Files and directories that a node creates in its data directory. */
const OURS = /^(CLEAN|node\.json|peers\.json|log|state|state\.damaged|state\.lost(-\d+)?|snapshots|aside-\d+)$/

interface OpenOptions {
  readonly repairFormat?: boolean
  readonly metrics?: Metrics
}

export interface DataDirectory {
  readonly files: Files
  /** FORMAT was missing or damaged, or there was no directory: it was written just now. */
  readonly isFormatNew: boolean
  /**
   * Moves the existing ones of these files and directories into a new directory `aside-<n>/`, durably, and resolves to
   * its name; null if none of them exists. They must not be open.
   */
  moveAside(names: readonly string[]): Promise<string | null>
  /** Releases the directory for other processes and ends the use of `files`. Close log files before. */
  release(): Promise<void>
}

/**
 * Locks a node's data directory for this process and creates it (mode 0700) if necessary. Only the owner of the lock
 * may touch its files.
 *
 * `repairFormat`: rewrites a damaged or missing FORMAT file. Default false.
 *
 * Throws INVALID_ARGUMENT if `path` is not a directory, contains something else, or has a newer format; PERMISSION_DENIED
 * if a running process holds the lock or the system refuses access.
 */
export async function openDataDirectory(path: string, options: OpenOptions = {}): Promise<DataDirectory> {
  const directory = await openLocked(path, options)
  if ((await directory.files.read(RESTORING_FILE)) === null) return directory
  await directory.release()
  throw invalid(resolve(path), 'a restore into it has not ended: repeat `holdfast restore`')
}

/**
 * Lets `fill` write to an empty data directory, which no node starts on unless that has succeeded. What an earlier attempt
 * has left is deleted.
 */
export async function restoreDataDirectory<T>(path: string, fill: (files: Files) => Promise<T>): Promise<T> {
  const { files, release } = await openLocked(path, {})
  try {
    const names = (await files.list('.')).filter((name) => OURS.test(name))
    if (names.length > 0 && (await files.read(RESTORING_FILE)) === null)
      throw invalid(resolve(path), `it has ${names.join(', ')} of a node; expected an empty or a new directory`)
    await files.replace(RESTORING_FILE, new Uint8Array())
    for (const name of names) await rm(join(path, name), { recursive: true })
    const result = await fill(files)
    await files.remove(RESTORING_FILE)
    await files.syncDirectory('.')
    return result
  } finally {
    await release()
  }
}

/** Nothing has this path. Other problems are left to `openDataDirectory`, which names them. */
export function isMissing(path: string): Promise<boolean> {
  return stat(path).then(
    () => false,
    ({ code }: { code?: unknown }) => code === 'ENOENT',
  )
}

async function openLocked(path: string, options: OpenOptions): Promise<DataDirectory> {
  const directory = resolve(path)
  const mend = options.repairFormat ?? false
  const files = await openUnlocked(directory, mend, options.metrics)
  const unlock = await takeLock(directory)
  try {
    const isFormatNew = !(await isFormatKnown(directory, files, mend))
    if (isFormatNew) await writeFormat(files)
    // Only when it is known to be a data directory: the path may have been given by mistake.
    await chmod(directory, 0o700)
    return {
      files,
      isFormatNew,
      moveAside: (names) => moveAside(directory, files, names),
      async release() {
        await files.close()
        await unlock()
      },
    }
  } catch (error) {
    await unlock()
    throw error
  }
}

/** Size of the file system with this directory. Null: it reports none, or exabytes, as some over a network do. */
export async function capacityBytesOf(directory: string): Promise<number | null> {
  const { blocks, bsize } = await statfs(directory)
  const bytes = blocks * bsize
  return bytes > 0 && Number.isSafeInteger(bytes) ? bytes : null
}

async function moveAside(directory: string, files: Files, names: readonly string[]): Promise<string | null> {
  const there = await readdir(directory)
  const moving = names.filter((name) => there.includes(name))
  if (moving.length === 0) return null
  const numbers = there.map((name) => Number(/^aside-(\d+)$/.exec(name)?.[1] ?? 0))
  const aside = `aside-${Math.max(0, ...numbers) + 1}`
  await files.makeDirectory(aside)
  for (const name of moving) await rename(join(directory, name), join(directory, aside, name))
  await files.syncDirectory(aside)
  await files.syncDirectory('.')
  return aside
}

async function openUnlocked(directory: string, mend: boolean, metrics?: Metrics): ReturnType<typeof openNodeFiles> {
  try {
    await refuseNested(directory)
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const found = await stat(directory)
    if (!found.isDirectory()) throw notADirectory(directory)
    const files = await openNodeFiles(directory, metrics)
    // If the path was given by mistake, nothing is created in it, not even a lock.
    await isFormatKnown(directory, files, mend)
    return files
  } catch (error) {
    const { code, message } = error as { code?: unknown; message: string }
    if (error instanceof HoldfastError) throw error
    if (code === 'EEXIST' || code === 'ENOTDIR') throw notADirectory(directory)
    const what = `the data directory ${directory} cannot be made or used: ${message}`
    throw new HoldfastError('PERMISSION_DENIED', `${what}. Give a directory that belongs to this user`, { cause: error })
  }
}

/** A volume's root and a folder in it are easily mixed up, and a new node there would make an empty cluster. */
async function refuseNested(directory: string): Promise<void> {
  const isOurs = (path: string) =>
    readFile(join(path, FORMAT_FILE), 'latin1').then(
      (text) => text.startsWith('holdfast '),
      () => false,
    )
  const parent = dirname(directory)
  if ((await isOurs(parent)) && !(await isOurs(directory)))
    throw invalid(directory, `it lies in the data directory ${parent}; expected that one, or another place`)
}

function notADirectory(directory: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `the data directory ${directory} is not a directory`)
}

/** False: FORMAT must be written. Writes nothing itself. Throws INVALID_ARGUMENT if the directory can't be used. */
async function isFormatKnown(directory: string, files: Files, mend: boolean): Promise<boolean> {
  // Listed before FORMAT is read: another process that is creating the directory, and holds its lock, writes FORMAT
  // first.
  const names = await readdir(directory)
  const bytes = await files.read(FORMAT_FILE)
  if (bytes === null) {
    refuseForeign(directory, names, mend)
    return false
  }
  const text = Buffer.from(bytes).toString('utf8')
  const format = /^holdfast ([1-9]\d{0,8})\n$/.exec(text)?.[1]
  if (format === undefined) {
    if (mend) return false
    const found = JSON.stringify(text.slice(0, 40))
    const damage = `its file FORMAT is damaged: expected "holdfast ${DIRECTORY_FORMAT}", found ${found}`
    throw invalid(directory, `${damage}. Restore it, or run ${rejoinCommand(directory)}`)
  }
  if (Number(format) <= DIRECTORY_FORMAT) return true
  const newer = `it is of format ${format}, this program supports up to ${DIRECTORY_FORMAT}`
  if (!(await isOfKnownFormat(files))) throw invalid(directory, `${newer}: start it with the newer version`)
  if (mend) return false
  const damage = `${newer}, and its node.json is of a format that this program wrote: the file FORMAT is damaged`
  throw invalid(directory, `${damage}. Restore it, or run ${rejoinCommand(directory)}`)
}

/** node.json has a format version too, which rises with that of the directory, and unlike FORMAT it has a checksum. */
async function isOfKnownFormat(files: Files): Promise<boolean> {
  const identity = await readIdentity(files).catch((error: unknown) => {
    if (error instanceof CorruptIdentityError) return null
    throw error
  })
  return identity !== null
}

function refuseForeign(directory: string, names: readonly string[], mend: boolean): void {
  const foreign = names.filter((name) => !HARMLESS.test(name) && !(mend && OURS.test(name)))
  if (foreign.length === 0) return
  const some = foreign.slice(0, 5).join(', ')
  const lacks = `it has no file FORMAT but holds ${some}: use an empty directory, or restore FORMAT`
  const isOurs = foreign.every((name) => OURS.test(name))
  throw invalid(directory, isOurs ? `${lacks}, or run ${rejoinCommand(directory)}` : lacks)
}

async function writeFormat(files: Files): Promise<void> {
  await files.replace(FORMAT_FILE, new Uint8Array(Buffer.from(`holdfast ${DIRECTORY_FORMAT}\n`, 'utf8')))
}

/** The command moves the directory's content aside, as its format is unknown. */
function rejoinCommand(directory: string): string {
  return `\`holdfast node rejoin --data ${directory}\``
}

function invalid(directory: string, why: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `the data directory ${directory} cannot be used: ${why}`)
}
