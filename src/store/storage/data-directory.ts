import { chmod, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { codeForUnusablePath, HoldfastError } from '../../common/base/errors.js'
import type { Metrics } from '../../common/base/ports.js'
import { makeDurableDirectory } from './directories.js'
import { diskSpaceOf } from './disk-space.js'
import type { Files } from './files.js'
import { openNodeFiles, type RealFiles } from './files-node.js'
import { CorruptIdentityError, DIRECTORY_FORMAT, IDENTITY_FILE, readIdentity } from './identity.js'
import { takeLock } from './lock.js'

// Opens a node's data directory: creates it, locks it, and checks its FORMAT file. That file holds one line, such as
// "holdfast 4", which marks the directory as Holdfast's and gives the version of its on-disk format.

const FORMAT_FILE = 'FORMAT'
/** This file exists from before a restore writes anything until all of its data is durable. */
const RESTORING_FILE = 'RESTORING'
/** Files that may be in a directory before its first use as a data directory. */
const IGNORED_FILES = /^(LOCK.*|lock\.db|FORMAT\.tmp|node\.log|lost\+found|\..*)$/
/** Files and directories that a node creates in its data directory. */
const NODE_FILES = /^(CLEAN|node\.json|peers\.json|wal|state|state\.corrupt|state\.lost(-\d+)?|snapshots|aside-\d+)$/

interface OpenOptions {
  /** Rewrite a corrupt or missing FORMAT file. Defaults to false. */
  readonly repairFormat?: boolean
  readonly metrics?: Metrics
}

export interface DataDirectory {
  readonly files: RealFiles
  /** Whether FORMAT was just written, because the directory is new or the file was missing or corrupt. */
  readonly isFormatNew: boolean
  /**
   * Durably moves the named files and directories, which must not be open, into a new directory `aside-<n>/`. Resolves
   * to that directory's name, or to null if none of them exists. It also gets a copy of node.json, because a rejoin
   * replaces the token in that file, and no node could start on the old data without it.
   */
  moveAside(names: readonly string[]): Promise<string | null>
  /** Unlocks the directory and closes `files`. Close all WAL files first. */
  release(): Promise<void>
}

/**
 * Locks a node's data directory for this process, creating it (mode 0700) if necessary. Only the holder of the lock may
 * touch its files.
 *
 * @throws INVALID_ARGUMENT if `path` is not a directory.
 * @throws FAILED_PRECONDITION if it is in use, contains unrelated files, or has an older or newer format.
 * @throws PERMISSION_DENIED if the operating system denies access.
 */
export async function openDataDirectory(path: string, options: OpenOptions = {}): Promise<DataDirectory> {
  const directory = await openLocked(path, options)
  if ((await directory.files.read(RESTORING_FILE)) === null) return directory
  await directory.release()
  throw unusableError(resolve(path), 'a restore into it did not finish: run `holdfast backup restore` again')
}

/**
 * Lets `fill` write restored data into an empty data directory. No node can start on the directory until `fill` has
 * succeeded. Files left by an interrupted attempt are deleted first.
 */
export async function restoreDataDirectory<T>(path: string, fill: (files: Files) => Promise<T>): Promise<T> {
  const { files, release } = await openLocked(path, {})
  try {
    const names = (await files.list('.')).filter((name) => NODE_FILES.test(name))
    if (names.length > 0 && (await files.read(RESTORING_FILE)) === null)
      throw unusableError(
        resolve(path),
        `it already contains a node's files (${names.join(', ')}); expected an empty or a new directory`,
      )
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

/**
 * Returns a function that finds out which of the files that identify the directory have been deleted or changed. Call
 * this once the node has recorded its start, because it does not write them after that.
 */
export async function watchIdentityFiles(files: Files): Promise<() => Promise<readonly string[]>> {
  const names = [FORMAT_FILE, IDENTITY_FILE]
  const read = () => Promise.all(names.map(async (name) => Buffer.from((await files.read(name)) ?? [])))
  const expected = await read()
  return async () => {
    const actual = await read()
    return names.filter((_, at) => !actual[at]!.equals(expected[at]!))
  }
}

/** Whether the path does not exist. Other errors are left for `openDataDirectory` to report. */
export function isMissing(path: string): Promise<boolean> {
  return stat(path).then(
    () => false,
    ({ code }: { code?: unknown }) => code === 'ENOENT',
  )
}

async function openLocked(path: string, options: OpenOptions): Promise<DataDirectory> {
  const directory = resolve(path)
  const repair = options.repairFormat ?? false
  const files = await openUnlocked(directory, repair, options.metrics)
  const unlock = await takeLock(directory)
  try {
    const isFormatNew = !(await checkFormat(directory, files, repair))
    if (isFormatNew) await writeFormat(files)
    // Change the mode only once this is known to be a data directory: the path may have been given by mistake.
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

/**
 * The size of the file system that holds the directory. Null if it reports zero or exabytes, as some network file
 * systems do.
 */
export async function capacityBytesOf(directory: string): Promise<number | null> {
  const { capacityBytes } = await diskSpaceOf(directory)
  return capacityBytes > 0 && Number.isSafeInteger(capacityBytes) ? capacityBytes : null
}

async function moveAside(directory: string, files: Files, names: readonly string[]): Promise<string | null> {
  const existing = await readdir(directory)
  const moving = names.filter((name) => existing.includes(name))
  if (moving.length === 0) return null
  const numbers = existing.map((name) => Number(/^aside-(\d+)$/.exec(name)?.[1] ?? 0))
  const aside = `aside-${Math.max(0, ...numbers) + 1}`
  await files.makeDirectory(aside)
  const identity = moving.includes(IDENTITY_FILE) ? null : await files.read(IDENTITY_FILE)
  if (identity !== null) await files.replace(`${aside}/${IDENTITY_FILE}`, identity)
  for (const name of moving) await rename(join(directory, name), join(directory, aside, name))
  await files.syncDirectory(aside)
  await files.syncDirectory('.')
  return aside
}

async function openUnlocked(directory: string, repair: boolean, metrics?: Metrics): ReturnType<typeof openNodeFiles> {
  try {
    await rejectNested(directory)
    await makeDurableDirectory(directory)
    const actual = await stat(directory)
    if (!actual.isDirectory()) throw notADirectory(directory)
    const files = await openNodeFiles(directory, metrics)
    // Check before locking, so that nothing is created in a directory that is rejected.
    await checkFormat(directory, files, repair)
    return files
  } catch (error) {
    const { code, message } = error as { code?: unknown; message: string }
    if (error instanceof HoldfastError) throw error
    if (code === 'EEXIST' || code === 'ENOTDIR') throw notADirectory(directory)
    const problem = `the data directory ${directory} cannot be created or opened: ${message}`
    throw new HoldfastError(codeForUnusablePath(error), `${problem}. Use a directory that belongs to this user`, {
      cause: error,
    })
  }
}

/**
 * Rejects a new data directory directly inside an existing one. A volume's root and a folder in it are easily confused,
 * and a node started in the wrong one would create an empty cluster.
 */
async function rejectNested(directory: string): Promise<void> {
  const isDataDirectory = (path: string) =>
    readFile(join(path, FORMAT_FILE), 'latin1').then(
      (text) => text.startsWith('holdfast '),
      () => false,
    )
  const parent = dirname(directory)
  if ((await isDataDirectory(parent)) && !(await isDataDirectory(directory)))
    throw unusableError(directory, `it is inside the data directory ${parent}; use that directory, or one outside it`)
}

function notADirectory(directory: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `the data directory ${directory} is not a directory`)
}

/**
 * Checks the FORMAT file without writing anything. Returns false if the caller must write it. Throws FAILED_PRECONDITION
 * if the directory cannot be used.
 */
async function checkFormat(directory: string, files: Files, repair: boolean): Promise<boolean> {
  // List before reading FORMAT. A process that is concurrently creating the directory writes FORMAT first, so its other
  // files are never seen without it.
  const names = await readdir(directory)
  const bytes = await files.read(FORMAT_FILE)
  if (bytes === null) {
    rejectForeignFiles(directory, names, repair)
    return false
  }
  const text = Buffer.from(bytes).toString('utf8')
  const format = /^holdfast ([1-9]\d{0,8})\n$/.exec(text)?.[1]
  if (format === undefined) {
    if (repair) return false
    const actual = JSON.stringify(text.slice(0, 40))
    const problem = `the file FORMAT is corrupt: expected "holdfast ${DIRECTORY_FORMAT}", found ${actual}`
    throw unusableError(directory, `${problem}. Restore it, or run ${rejoinCommand(directory)}`)
  }
  if (Number(format) === DIRECTORY_FORMAT) return true
  const mismatch = `it has format ${format}, but this version of Holdfast reads only format ${DIRECTORY_FORMAT}`
  if (!(await hasCurrentIdentity(files))) {
    const advice =
      Number(format) > DIRECTORY_FORMAT
        ? 'start it with the newer version'
        : 'export its data with the older version that wrote it, and import that into a new cluster'
    throw unusableError(directory, `${mismatch}. Nothing was changed: ${advice}`)
  }
  if (repair) return false
  const problem = `${mismatch}. Its node.json has the supported format, so the file FORMAT is corrupt`
  throw unusableError(directory, `${problem}. Restore it, or run ${rejoinCommand(directory)}`)
}

/**
 * Whether node.json is intact and has the supported format. It stores the same version number as FORMAT, but with a
 * checksum. So if this is true and FORMAT names another version, FORMAT is corrupt.
 */
async function hasCurrentIdentity(files: Files): Promise<boolean> {
  const identity = await readIdentity(files).catch((error: unknown) => {
    if (error instanceof CorruptIdentityError) return null
    throw error
  })
  return identity !== null
}

/** Throws if a directory without a FORMAT file already has contents. With `repair`, a node's own files are allowed. */
function rejectForeignFiles(directory: string, names: readonly string[], repair: boolean): void {
  const foreign = names.filter((name) => !IGNORED_FILES.test(name) && !(repair && NODE_FILES.test(name)))
  if (foreign.length === 0) return
  const examples = foreign.slice(0, 5).join(', ')
  const problem = `it has no FORMAT file but contains ${examples}: use an empty directory, or restore FORMAT`
  const isDataDirectory = foreign.every((name) => NODE_FILES.test(name))
  throw unusableError(directory, isDataDirectory ? `${problem}, or run ${rejoinCommand(directory)}` : problem)
}

async function writeFormat(files: Files): Promise<void> {
  await files.replace(FORMAT_FILE, new Uint8Array(Buffer.from(`holdfast ${DIRECTORY_FORMAT}\n`, 'utf8')))
}

/** The command to suggest when the format is unknown. It moves the directory's contents aside. */
function rejoinCommand(directory: string): string {
  return `\`holdfast node rejoin --data-dir ${directory}\``
}

function unusableError(directory: string, reason: string): HoldfastError {
  return new HoldfastError('FAILED_PRECONDITION', `the data directory ${directory} cannot be used: ${reason}`)
}
